#!/bin/sh
# Waits for the key, and runs leader.rb as its owner. Each copy needs its own progress file.
# Without --wait, a start during an outage fails at once, and a supervisor may give up.
progress=${1:?usage: lead.sh PROGRESS_FILE}
exec fence run --lease "${LEASE:-10s}" --max-stall "${MAX_STALL:-1m}" --progress-file "$progress" \
  --wait 24h services scheduler -- ruby "$(dirname "$0")/leader.rb" "$progress"
