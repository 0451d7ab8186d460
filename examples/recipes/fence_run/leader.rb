# leader.rb PROGRESS_FILE: adds a row to `tick` each second. lead.sh starts it under `fence run`.
require 'fileutils'
require 'pg'

progress = ARGV.fetch(0)
namespace, key, epoch, writer =
  %w[FENCE_NAMESPACE FENCE_KEY FENCE_EPOCH FENCE_WRITER].map { |name| ENV.fetch(name) }

begin
  db = PG.connect
  warn "leading at epoch #{epoch}"
  loop do
    db.transaction do
      # The writer is a secret, and pg_stat_activity would show it in the statement's text.
      db.exec_params('SELECT fence.fence_assert($1, $2, $3, $4)', [namespace, key, epoch, writer])
      db.exec_params('INSERT INTO tick(epoch) VALUES ($1)', [epoch])
    end
    FileUtils.touch(progress) # here and not on a timer, which would go on while the work hangs
    sleep 1
  end
rescue PG::Error => e # also from COMMIT. A retry cannot help after a refusal, so it exits.
  abort "failed: #{e.result&.error_field(PG::PG_DIAG_SQLSTATE)} #{e.message.lines.first}"
end
