// What fence_doctor finds of keys that pile up. sql/pg/diagnose/shared/keys.sql has the same rule.
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/engine/walk.h"

namespace fence {

namespace {

// This takes one record from each of 4,096 ranges of rowids. Its place in the range varies, because
// namespaces may take turns. A table that is too small for so many keys is not read.
constexpr const char* idle_keys = R"(
WITH RECURSIVE sample(n, first, step) AS (
    SELECT 0, first, (last - first) / 4096 + 1
    FROM (SELECT min(rowid) AS first FROM main.fence_meta_v1),
      (SELECT max(rowid) AS last FROM main.fence_meta_v1)
    WHERE last - first > 80000
    UNION ALL SELECT n + 1, first + step, step FROM sample WHERE n < 4095)
SELECT namespace, (idle * step + 5000) / 10000 * 10000, claimed
FROM (SELECT m.namespace, step, max(m.epoch >= 0 AND h.at_ms IS NULL) AS claimed,
    sum(h.at_ms < (julianday('now', '-7 days') - 2440587.5) * 86400000 AND m.trimmed < 0
      AND NOT EXISTS (SELECT 1 FROM main.fence_oplog_v1
        WHERE namespace = m.namespace AND key = m.key)
      AND NOT EXISTS (SELECT 1 FROM main.fence_value_v1
        WHERE namespace = m.namespace AND key = m.key AND name NOT IN
          ('fence.tick', 'fence.attempted', 'fence.finished', 'fence.skipped', 'fence.step'))) AS idle
  FROM sample
  CROSS JOIN main.fence_meta_v1 m ON m.rowid = first + (n * 40503 & 65535) * step / 65536
  LEFT JOIN main.fence_handover_v1 h
    ON h.namespace = m.namespace AND h.key = m.key AND h.epoch = m.epoch
  GROUP BY m.namespace)
WHERE idle * step >= 85000 AND idle >= 10 ORDER BY namespace)";

constexpr const char* keep_them =
    "-- none: keys of this namespace are claimed at chosen epochs, which a higher floor could "
    "refuse";
constexpr const char* sweep_them =
    "-- remove them with \"fence sweep\", unless the application chooses epochs in this namespace: "
    "the raised floor refuses low ones";

}  // namespace

void find_idle_keys(Doctor& doctor) {
  if (!read_sound_control(doctor)) {
    return;
  }
  Walk walk;
  for (walk.start(doctor, idle_keys); walk.at_row(); walk.advance(doctor)) {
    if (std::string_view ns; read_column(walk, 0, ns)) {
      doctor.report(Weakness::keys_idle, {.object = doctor.format("namespace %s", ns),
                                          .detail = doctor.format("%lld", walk.integer(1)),
                                          .repair = walk.is_true(2) ? keep_them : sweep_them});
    }
  }
}

}  // namespace fence
