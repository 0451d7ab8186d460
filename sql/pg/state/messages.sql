-- Names in a message must not forge a line of the server's log. core/base/escape.h does the same.
-- The SQL edition includes this file, and the mark is for it.

-- [PUBLIC may execute]
CREATE FUNCTION fence_internal.escaped(message text) RETURNS text IMMUTABLE STRICT LANGUAGE sql
RETURN (SELECT coalesce(string_agg(
      CASE
          WHEN c.letter ~
              E'[\\u0001-\\u001f\\u007f-\\u009f\\u061c\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069]'
            THEN E'\\u' || lpad(to_hex(ascii(c.letter)), 4, '0')
          ELSE c.letter END,
        ''
      ORDER BY c.place),
    '')
  FROM string_to_table(message COLLATE "C", NULL) WITH ORDINALITY AS c(letter, place));
COMMENT ON FUNCTION fence_internal.escaped(text) IS
'Returns a text for a message, with control characters and marks of direction written as JSON'
' escapes';
