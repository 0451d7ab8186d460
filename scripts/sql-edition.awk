# Expands sql/portable/install.sql. The input files are the extension's sources, from which it takes
# messages, signatures and comments.
#
#   \ir FILE          that file
#   @name             the Reason or ListRule of that name, as ARRAY[SQLSTATE, message, hint]
#   @VERSION          the version
#   \from_extension   a function that raises ZF012 for each one that no earlier line has created,
#                     and the extension's comments for the others

BEGIN {
  # The placeholders of core/base/refusal.h, in the order of the words in fence_internal.refuse.
  placeholders = "kNeswnfu"
  differences = " For how the SQL edition differs, see docs/operations/managed.md."
}

function fail(message) {
  print "sql-edition: " message > "/dev/stderr"
  exit 1
}

# The word after the first match of a pattern.
function word_after(text, pattern) {
  sub("^.*" pattern, "", text)
  match(text, /^[a-z_]+/)
  return substr(text, 1, RLENGTH)
}

# Adds lines to the current one until it matches.
function read_until(pattern,    text) {
  text = $0
  while (text !~ pattern && (getline) > 0) text = text "\n" $0
  return text
}

/^ *\{Code::[a-z_]+, "ZF[0-9]+",/ { split($0, part, "\""); sqlstate[part[4]] = part[2] }

/^const (Reason|ListRule) [a-z_]+ = / {
  name = word_after($0, "const (Reason|ListRule) ")
  repeated[name] = name in reason
  reason[name] = read_until("[}];")
}

/^CREATE FUNCTION fence\./ {
  name = word_after($0, "FUNCTION fence[.]")
  functions[++function_count] = name
  signature[name] = read_until("RETURNS")
  sub(/ (STABLE|IMMUTABLE|LANGUAGE).*/, "", signature[name])
}

/^COMMENT ON (FUNCTION|VIEW) fence\./ {
  name = word_after($0, "ON (FUNCTION|VIEW) fence[.]")
  comments[++comment_count] = name
  comment[name] = read_until("';$")
}

function expand_reason(name,    text, code, i, c, quoted, count, sql) {
  if (!(name in reason) || repeated[name]) fail("no single Reason is named " name)
  text = substr(reason[name], index(reason[name], "Code::") + 6)
  code = substr(text, 1, index(text, ",") - 1)
  sql = "ARRAY['" sqlstate[code] "', '" code ": "
  for (i = length(code) + 2; count < 2 && i <= length(text); i++) {
    c = substr(text, i, 1)
    if (c == "\"") quoted = !quoted
    else if (!quoted) sql = sql (c ~ /[,}]/ && ++count == 1 ? "', '" : "")
    else if (c == "\\") sql = sql substr(text, ++i, 1)
    else if (c == "%") sql = sql "%" index(placeholders, substr(text, ++i, 1)) "$s"
    else sql = sql (c == "'" ? "''" : c)
  }
  if (sql ~ /%0/) fail("Reason " name " has a placeholder that the SQL edition lacks")
  return sql "']"
}

function print_from_extension(    i, name, refusal, result, query) {
  for (i = 1; i <= function_count; i++) {
    name = functions[i]
    if (name in created || name ~ /^fence_(grant|revoke)_/) continue
    refusal = "fence_internal.lacks('" name "')::text::"
    result = substr(signature[name], index(signature[name], "RETURNS") + 8)
    if (sub(/^TABLE/, "", result)) query = "* FROM jsonb_to_record(" refusal "jsonb) AS nothing" result
    else query = refusal result
    print signature[name] " LANGUAGE sql AS $$SELECT " query "$$;"
    lacking[name] = 1
  }
  for (i = 1; i <= comment_count; i++) {
    name = comments[i]
    if (name in commented && name != "fenced_append" || name ~ /^fence_(grant|revoke)/) continue
    if (name in lacking) sub(/ IS[ \n]'.*/, " IS 'Requires the extension. The SQL edition raises ZF012.';", comment[name])
    else sub(/';$/, differences "';", comment[name])
    print comment[name]
  }
}

function print_file(path,    line, status, name) {
  while ((status = (getline line < path)) > 0) {
    if (line ~ /^\\ir /) { print_file("sql/portable/" substr(line, 5)); continue }
    if (line == "\\from_extension") { print_from_extension(); continue }
    if (line ~ /-- layer: [a-z_]+$/ && index("," without ",", "," word_after(line, "-- layer: ") ",")) continue
    if (line ~ /^CREATE FUNCTION fence\./) created[word_after(line, "FUNCTION fence[.]")] = 1
    if (line ~ /^COMMENT ON FUNCTION fence\./) commented[word_after(line, "FUNCTION fence[.]")] = 1
    # Only a superuser may set a parameter that the server does not know.
    sub(/ SET citus\.[a-z_]+ = off/, "", line)
    gsub(/@VERSION/, version, line)
    while (match(line, /@[a-z_]+/)) {
      name = substr(line, RSTART + 1, RLENGTH - 1)
      printf "%s", substr(line, 1, RSTART - 1)
      line = substr(line, RSTART + RLENGTH)
      printf "%s", expand_reason(name)
    }
    print line
  }
  if (status < 0) fail("cannot read " path)
  close(path)
}

END { print_file("sql/portable/install.sql") }
