"""The timers that all clients share, in milliseconds."""
import json

import variant

VECTORS = json.loads((variant.TOP / "regress/conformance/vectors/timing.json").read_bytes())
BATCH, PAUSES = VECTORS["renewal_batch"], VECTORS["connect_pauses"]
LEASES, FIXED, FORMULAS = VECTORS["leases"], VECTORS["fixed"], VECTORS["for_each_lease"]
