-- Runs as the installer, who then owns the new objects too. Each step leads to the next.
IF installed = '0.2.0' THEN
\ir ../../migrations/portable/0.2.0--0.3.0.sql
  installed := '0.3.0';
END IF;
IF installed = '0.3.0' THEN
\ir ../../migrations/portable/0.3.0--0.4.0.sql
  installed := '0.4.0';
END IF;
IF installed = '0.4.0' THEN
\ir ../../migrations/portable/0.4.0--0.5.0.sql
  installed := '0.5.0';
END IF;
IF installed <> '@VERSION' THEN
  RAISE 'configuration: this script of Fence @VERSION does not know version % of the SQL edition',
    installed USING ERRCODE = 'ZF012',
    HINT = 'use the script of that version or of a later one';
END IF;
