-- The tables of the application that are protected.

-- relation: the name of the table as it was protected. key_columns: JSON array of the columns
-- that make a row's key, [] where one constant key is everybody's. Sealed, as a namespace is.
CREATE TABLE main.fence_protected_v1(
  relation TEXT NOT NULL PRIMARY KEY,
  namespace TEXT NOT NULL,
  key_columns TEXT NOT NULL,
  key TEXT,
  authority TEXT NOT NULL,
  subscriber TEXT NOT NULL,
  seal BLOB NOT NULL
);

CREATE INDEX main.fence_protected_noblob ON fence_protected_v1(length(key_columns)) WHERE relation IS NULL; -- layer: blob_index

CREATE TRIGGER main.fence_protected_insert BEFORE INSERT ON fence_protected_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('protected', NEW.relation, NEW.namespace, NEW.key_columns, NEW.key, NEW.authority, NEW.subscriber, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  (NEW.key IS NULL) = (NEW.key_columns = '[]') OR -- layer: plain_half
  EXISTS (SELECT 1 FROM fence_protected_v1 WHERE rowid = NEW.rowid OR relation = NEW.relation) OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a table is protected by fence_protect only');
END;

CREATE TRIGGER main.fence_protected_update BEFORE UPDATE ON fence_protected_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('protected', NEW.relation, NEW.namespace, NEW.key_columns, NEW.key, NEW.authority, NEW.subscriber, NEW.seal) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  NEW.rowid <> OLD.rowid OR NEW.relation <> OLD.relation OR (NEW.key IS NULL) = (NEW.key_columns = '[]') OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a table is protected by fence_protect only');
END;

-- In two steps, as a value: who removes it empties its seal first, which a plain DELETE cannot.
CREATE TRIGGER main.fence_protected_delete BEFORE DELETE ON fence_protected_v1
WHEN CASE WHEN 0 THEN 0
  WHEN fence_guard_v1('protected gone', OLD.relation) IS NOT 1 THEN 1 -- layer: guard
  ELSE
  OLD.seal IS NOT x'' OR -- layer: plain_half
  0 END
BEGIN
  SELECT RAISE(ABORT, 'ZF005 not_asserted: a protection is taken back by fence_unprotect only');
END;

CREATE VIEW main.fence_protected AS
SELECT relation, namespace, key_columns, key, authority AS by, subscriber
FROM fence_protected_v1;
