"""Store cents instead of euros."""
# mypy: disable-error-code=import
import os

import sqlalchemy as sa
from alembic import op

revision, down_revision = "2", "1"


def upgrade() -> None:
    # Blocks the table's writers until Alembic commits, so the backfill misses no invoice.
    op.add_column("invoice", sa.Column("cents", sa.Integer))
    if os.environ.get("FENCE") != "off":  # a migration owns no keys
        op.execute("SELECT fence.fence_override('invoice')")
    op.execute("UPDATE invoice SET cents = euros * 100")
    op.drop_column("invoice", "euros")
