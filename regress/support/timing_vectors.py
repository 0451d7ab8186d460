"""The timers that all clients share, in milliseconds."""
import json

import variant

VECTORS = json.loads((variant.TOP / "regress/conformance/vectors/timing.json").read_bytes())
BATCH, PAUSES = VECTORS["renewal_batch"], VECTORS["connect_pauses"]
LEASES, FIXED, FORMULAS = VECTORS["leases"], VECTORS["fixed"], VECTORS["for_each_lease"]
REMINDERS = VECTORS["reminders"]  # the ages of an outage at which it is logged again
HANGING = VECTORS["hanging_connect_pauses"]  # by the number of attempts that hang
WORK_PAUSES = VECTORS["work_pauses_in_fleet_intervals"]  # after failures in a row
