-- Changes to the tables of earlier releases, which the definitions rely on.
IF old_version = '{0,2,0}' THEN
  ALTER TABLE fence_internal.protected ADD COLUMN subscriber text NOT NULL DEFAULT 'refuse',
    ADD COLUMN name text, ADD COLUMN columns text[],
    ADD COLUMN inserts text NOT NULL DEFAULT 'owner',
    ADD COLUMN mode text NOT NULL DEFAULT 'refuse';
END IF;
