-- Record locks by delegation, and who arbitrates them.

-- One row: the name of this database among the homes, and the newest membership that it was told of.
-- active: 0 while it is only staged. homes, participants: names in byte order, each behind its length
-- in one byte; participants NULL: any node may hold. ring, protocol: how keys are hashed and locked.
-- Sealed, as everything that follows is.
CREATE TABLE main.fence_home_v1(
  id INTEGER PRIMARY KEY CHECK (id = 1),
  name TEXT NOT NULL,
  epoch INTEGER NOT NULL,
  active INTEGER NOT NULL,
  homes BLOB NOT NULL,
  participants BLOB,
  ring INTEGER NOT NULL,
  protocol INTEGER NOT NULL,
  seal BLOB NOT NULL
);

-- One row: the life of this home. incarnation: 0 before its first grant. counter: of the tokens, and
-- of the places in the queues. clean: 1 as long as a key without a row was never left half done.
-- began_ms: on the clock of the life of the machine that boot names. file: which one it was.
CREATE TABLE main.fence_life_v1(
  id INTEGER PRIMARY KEY CHECK (id = 1),
  incarnation INTEGER NOT NULL,
  counter INTEGER NOT NULL,
  clean INTEGER NOT NULL,
  began_ms INTEGER NOT NULL,
  boot BLOB NOT NULL,
  file BLOB NOT NULL,
  seal BLOB NOT NULL
);

-- Scopes for which delegation_scope_set was called. longest_ms: the longest lease that was given
-- there while its effects were external; before_ms: the same before the life incarnation.
CREATE TABLE main.fence_scope_v1(
  scope TEXT NOT NULL PRIMARY KEY,
  effects TEXT NOT NULL,
  longest_ms INTEGER NOT NULL,
  before_ms INTEGER NOT NULL,
  incarnation INTEGER NOT NULL,
  seal BLOB NOT NULL
);

-- The newest delegation of each key, also when it is over. epoch, incarnation, counter: its newest
-- token; first: the counter of the token that it began with. recalled_ms: 0 if never. request: a hash
-- of the request that it was granted to, or NULL.
CREATE TABLE main.fence_delegation_v1(
  scope TEXT NOT NULL,
  key TEXT NOT NULL,
  holder BLOB NOT NULL,
  epoch INTEGER NOT NULL,
  incarnation INTEGER NOT NULL,
  first INTEGER NOT NULL,
  counter INTEGER NOT NULL,
  deadline_ms INTEGER NOT NULL,
  recalled_ms INTEGER NOT NULL,
  released INTEGER NOT NULL,
  recovery INTEGER NOT NULL,
  request BLOB,
  seal BLOB NOT NULL,
  PRIMARY KEY (scope, key)
);

-- What a holder has, and what is over for the longest time.
CREATE INDEX main.fence_delegation_holder ON fence_delegation_v1(holder) WHERE released = 0;
CREATE INDEX main.fence_delegation_age ON fence_delegation_v1(incarnation, deadline_ms);

-- Who waits, served in the order of seq. seen_ms: when the waiting process last said that it lives;
-- until_ms: when it gives up.
CREATE TABLE main.fence_waiter_v1(
  seq INTEGER PRIMARY KEY,
  scope TEXT NOT NULL,
  key TEXT NOT NULL,
  holder BLOB NOT NULL,
  since_ms INTEGER NOT NULL,
  seen_ms INTEGER NOT NULL,
  until_ms INTEGER NOT NULL,
  seal BLOB NOT NULL
);

CREATE INDEX main.fence_waiter_key ON fence_waiter_v1(scope, key);

-- Keys whose home is another database: the highest token that was accepted for writing here.
CREATE TABLE main.fence_token_floor_v1(
  scope TEXT NOT NULL,
  key TEXT NOT NULL,
  epoch INTEGER NOT NULL,
  incarnation INTEGER NOT NULL,
  counter INTEGER NOT NULL,
  holder BLOB NOT NULL,
  seal BLOB NOT NULL,
  PRIMARY KEY (scope, key)
);

CREATE INDEX main.fence_home_noblob ON fence_home_v1(length(homes)) WHERE epoch < -1; -- layer: blob_index
CREATE INDEX main.fence_life_noblob ON fence_life_v1(length(boot)) WHERE counter < -1; -- layer: blob_index
CREATE INDEX main.fence_scope_noblob ON fence_scope_v1(length(effects)) WHERE longest_ms < -1; -- layer: blob_index
CREATE INDEX main.fence_delegation_noblob ON fence_delegation_v1(length(holder)) WHERE counter < -1; -- layer: blob_index
CREATE INDEX main.fence_waiter_noblob ON fence_waiter_v1(length(holder)) WHERE since_ms < -1; -- layer: blob_index
CREATE INDEX main.fence_token_floor_noblob ON fence_token_floor_v1(length(holder)) WHERE counter < -1; -- layer: blob_index

CREATE TRIGGER main.fence_home_insert BEFORE INSERT ON fence_home_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('home', NEW.id, NEW.name, NEW.epoch, NEW.active, NEW.homes, NEW.participants, NEW.ring, NEW.protocol, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_home_v1) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a membership is made by fence_install only');
END;

-- A membership only moves forward; one that was active becomes so again under a higher epoch only.
CREATE TRIGGER main.fence_home_update BEFORE UPDATE ON fence_home_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('home', NEW.id, NEW.name, NEW.epoch, NEW.active, NEW.homes, NEW.participants, NEW.ring, NEW.protocol, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.id IS NOT OLD.id OR typeof(NEW.epoch) <> 'integer' OR NEW.epoch < OLD.epoch OR -- layer: plain_half
  NEW.epoch = OLD.epoch AND OLD.active = 1 AND NEW.active = 1 AND (NEW.name <> OLD.name OR NEW.homes <> OLD.homes OR NEW.participants IS NOT OLD.participants) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a membership moves forward, and by Fence only');
END;

CREATE TRIGGER main.fence_home_delete BEFORE DELETE ON fence_home_v1
BEGIN
  SELECT fence_guard_v1('never'); -- layer: guard
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a membership stays until there is another one'); -- layer: plain_half
END;

CREATE TRIGGER main.fence_life_insert BEFORE INSERT ON fence_life_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('life', NEW.id, NEW.incarnation, NEW.counter, NEW.clean, NEW.began_ms, NEW.boot, NEW.file, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_life_v1) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a home begins its life by Fence only');
END;

-- Or a token would repeat.
CREATE TRIGGER main.fence_life_update BEFORE UPDATE ON fence_life_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('life', NEW.id, NEW.incarnation, NEW.counter, NEW.clean, NEW.began_ms, NEW.boot, NEW.file, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.id IS NOT OLD.id OR typeof(NEW.incarnation) <> 'integer' OR typeof(NEW.counter) <> 'integer' OR -- layer: plain_half
  NEW.incarnation < OLD.incarnation OR NEW.counter < OLD.counter OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: the counter of tokens moves forward, and by Fence only');
END;

CREATE TRIGGER main.fence_life_delete BEFORE DELETE ON fence_life_v1
BEGIN
  SELECT fence_guard_v1('never'); -- layer: guard
  SELECT RAISE(ABORT, 'ZF005 not_asserted: the counter of tokens stays for good'); -- layer: plain_half
END;

CREATE TRIGGER main.fence_scope_insert BEFORE INSERT ON fence_scope_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('scope', NEW.scope, NEW.effects, NEW.longest_ms, NEW.before_ms, NEW.incarnation, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.effects NOT IN ('database', 'external') OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_scope_v1 WHERE rowid = NEW.rowid OR scope = NEW.scope) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a scope is set up by delegation_scope_set only');
END;

CREATE TRIGGER main.fence_scope_update BEFORE UPDATE ON fence_scope_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('scope', NEW.scope, NEW.effects, NEW.longest_ms, NEW.before_ms, NEW.incarnation, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.scope <> OLD.scope OR NEW.effects NOT IN ('database', 'external') OR -- layer: plain_half
  NEW.effects = OLD.effects AND NEW.longest_ms < OLD.longest_ms OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a scope is set up by delegation_scope_set only');
END;

CREATE TRIGGER main.fence_scope_delete BEFORE DELETE ON fence_scope_v1
BEGIN
  SELECT fence_guard_v1('never'); -- layer: guard
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a scope is set up by delegation_scope_set only'); -- layer: plain_half
END;

CREATE TRIGGER main.fence_delegation_insert BEFORE INSERT ON fence_delegation_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('delegation', NEW.scope, NEW.key, NEW.holder, NEW.epoch, NEW.incarnation, NEW.first, NEW.counter, NEW.deadline_ms, NEW.recalled_ms, NEW.released, NEW.recovery, NEW.request, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NOT EXISTS (SELECT 1 FROM fence_life_v1 WHERE incarnation = NEW.incarnation AND counter >= NEW.counter) OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_delegation_v1 WHERE rowid = NEW.rowid OR (scope = NEW.scope AND key = NEW.key)) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a delegation is granted by delegation_grant only');
END;

-- Line by line: what never changes; a token never falls; another holder, or another tenure, has a
-- higher one.
CREATE TRIGGER main.fence_delegation_update BEFORE UPDATE ON fence_delegation_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('delegation', NEW.scope, NEW.key, NEW.holder, NEW.epoch, NEW.incarnation, NEW.first, NEW.counter, NEW.deadline_ms, NEW.recalled_ms, NEW.released, NEW.recovery, NEW.request, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.scope <> OLD.scope OR NEW.key <> OLD.key OR -- layer: plain_half
  (NEW.epoch, NEW.incarnation, NEW.counter) < (OLD.epoch, OLD.incarnation, OLD.counter) OR -- layer: plain_half
  (NEW.holder <> OLD.holder OR NEW.first <> OLD.first OR NEW.released < OLD.released) AND (NEW.epoch, NEW.incarnation, NEW.counter) = (OLD.epoch, OLD.incarnation, OLD.counter) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a delegation moves forward, and by Fence only');
END;

-- In two steps, as a value.
CREATE TRIGGER main.fence_delegation_delete BEFORE DELETE ON fence_delegation_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('delegation gone', OLD.scope, OLD.key) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seal IS NOT x'' OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a delegation is forgotten by Fence only');
END;

CREATE TRIGGER main.fence_waiter_insert BEFORE INSERT ON fence_waiter_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('waiter', NEW.seq, NEW.scope, NEW.key, NEW.holder, NEW.since_ms, NEW.seen_ms, NEW.until_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_waiter_v1 WHERE seq >= NEW.seq) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a waiter takes its place by delegation_grant only');
END;

CREATE TRIGGER main.fence_waiter_update BEFORE UPDATE ON fence_waiter_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('waiter', NEW.seq, NEW.scope, NEW.key, NEW.holder, NEW.since_ms, NEW.seen_ms, NEW.until_ms, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.seq <> OLD.seq OR NEW.scope <> OLD.scope OR NEW.key <> OLD.key OR NEW.holder <> OLD.holder OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a waiter keeps its place');
END;

-- In two steps, as a value.
CREATE TRIGGER main.fence_waiter_delete BEFORE DELETE ON fence_waiter_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('waiter gone', OLD.seq) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seal IS NOT x'' OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a waiter keeps its place');
END;

CREATE TRIGGER main.fence_token_floor_insert BEFORE INSERT ON fence_token_floor_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('token floor', NEW.scope, NEW.key, NEW.epoch, NEW.incarnation, NEW.counter, NEW.holder, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  EXISTS (SELECT 1 FROM fence_token_floor_v1 WHERE rowid = NEW.rowid OR (scope = NEW.scope AND key = NEW.key)) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a token is accepted by delegation_accept only');
END;

CREATE TRIGGER main.fence_token_floor_update BEFORE UPDATE ON fence_token_floor_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('token floor', NEW.scope, NEW.key, NEW.epoch, NEW.incarnation, NEW.counter, NEW.holder, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.scope <> OLD.scope OR NEW.key <> OLD.key OR -- layer: plain_half
  (NEW.epoch, NEW.incarnation, NEW.counter) <= (OLD.epoch, OLD.incarnation, OLD.counter) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: the highest token of a key moves forward, and by Fence only');
END;

CREATE TRIGGER main.fence_token_floor_delete BEFORE DELETE ON fence_token_floor_v1
BEGIN
  SELECT fence_guard_v1('never'); -- layer: guard
  SELECT RAISE(ABORT, 'ZF005 not_asserted: the highest token of a key stays for good'); -- layer: plain_half
END;

-- What is held now, by a grant in this very file. end_ms: as end_of in core, where a recall revokes
-- nothing whose effects are external. IF NOT EXISTS: as with executors.
CREATE VIEW IF NOT EXISTS main.delegations AS
SELECT scope, key, lower(hex(substr(holder, 1, 4))) AS holder,
  printf('%016x-%016x-%016x', epoch, incarnation, counter) AS token,
  end_ms - now_ms AS remaining_ms, recalled_ms > 0 AS recalled, recovery
FROM (SELECT d.*, fence_clock_v1(l.boot, l.file) AS now_ms,
    min(d.deadline_ms, CASE WHEN d.recalled_ms = 0 OR EXISTS (SELECT 1 FROM fence_scope_v1 s WHERE s.scope = d.scope AND s.effects = 'external') THEN d.deadline_ms ELSE d.recalled_ms + ifnull((SELECT value FROM fence_setting_v1 WHERE name = 'recall_grace'), 300) END) AS end_ms
  FROM fence_life_v1 l
  JOIN fence_home_v1 h ON h.active = 1
  JOIN fence_delegation_v1 d ON d.incarnation = l.incarnation AND d.epoch = h.epoch AND d.released = 0)
WHERE end_ms > now_ms;

-- Without who has not said for a second that it lives: it was killed, or main is locked.
CREATE VIEW IF NOT EXISTS main.delegation_waiters AS
SELECT scope, key, lower(hex(substr(holder, 1, 4))) AS holder, fence_clock_v1(boot, file) - since_ms AS waited_ms
FROM fence_waiter_v1
JOIN fence_life_v1 ON fence_clock_v1(boot, file) BETWEEN since_ms AND min(until_ms, seen_ms + 999);
