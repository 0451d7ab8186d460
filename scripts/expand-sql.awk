# Expands a script of the extension or of the SQL edition. The input files are the extension's
# sources, from which it takes messages, limits, signatures and comments, and the edition's, from
# which it takes marks.
#
#   \ir FILE            that file; paths are relative to the file that names them
#   \changes OLD NEW    the CREATE and COMMENT statements of NEW that the released script OLD lacks
#   \steps              the extension's steps from a release to this version, as PL/pgSQL
#   \from_extension     a function that raises ZF012 for each one that no earlier line has created,
#                       and the extension's comments for the others
#   \layer FILE         the edition's definitions, in a form that installs and upgrades each release
#   \marked MARK        the signatures of the definitions below a line "-- [MARK]", as strings
#   @name               the integer constant of that name; the Reason or ListRule, as
#                       ARRAY[SQLSTATE, message, hint]; or the setting, as name, default, least, most
#   @VERSION            the version
#   @RELEASES           the earlier releases of the SQL edition, with commas between them
#
# It also puts pg_catalog before the type and collation of each PL/pgSQL variable; see qualified().

BEGIN {
  # The placeholders of core/base/refusal.h, in the order of the words in fence_internal.refuse.
  placeholders = "kNeswnfu"
}

function fail(message) {
  print "expand-sql: " message > "/dev/stderr"
  failed = 1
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

function define(name, text) {
  repeated[name] = name in definition
  definition[name] = text
}

/^ *\{Code::[a-z_]+, "ZF[0-9]+",/ { split($0, part, "\""); sqlstate[part[4]] = part[2] }

/^const (Reason|ListRule) [a-z_]+ = / {
  name = word_after($0, "const (Reason|ListRule) ")
  define(name, read_until("[}];"))
}

/^(inline )?constexpr [a-z0-9_]+ [a-z_]+ = [0-9']+;/ {
  split($0, part, / = |;/)
  gsub(/'/, "", part[2])
  define(word_after(part[1], " "), part[2])
}

/[{]"[a-z_]+", [0-9]+, [0-9]+, [0-9]+[}]/ {
  split($0, part, /[{}]/)
  gsub(/"/, "'", part[2])
  define(word_after($0, "[{]\""), part[2])
}

/^CREATE FUNCTION fence\./ {
  name = word_after($0, "FUNCTION fence[.]")
  functions[++function_count] = name
  signature[name] = read_until("RETURNS")
  sub(/ (STABLE|IMMUTABLE|LANGUAGE).*/, "", signature[name])
}

/^COMMENT ON (FUNCTION|VIEW) fence\./ { comments[++comment_count] = read_until("';$") }

function expand_name(name,    text, code, i, c, quoted, count, sql) {
  if (name == "VERSION") return version
  if (name == "RELEASES") return releases_from(first_edition)
  if (!(name in definition) || repeated[name]) fail("no single definition is named " name)
  text = definition[name]
  if (text !~ /Code::/) return text
  text = substr(text, index(text, "Code::") + 6)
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

function from_extension(earlier,    i, name, refusal, result, query, lacking, text, sql) {
  for (i = 1; i <= function_count; i++) {
    name = functions[i]
    if (index(earlier, "\nCREATE FUNCTION fence." name "(")) continue
    refusal = "fence_internal.lacks('" name "')::text::"
    result = substr(signature[name], index(signature[name], "RETURNS") + 8)
    if (sub(/^TABLE/, "", result)) query = "* FROM jsonb_to_record(" refusal "jsonb) AS nothing" result
    else query = refusal result
    sql = sql wrap_all(signature[name] "\nLANGUAGE sql AS $$SELECT " query "$$;")
    lacking[name] = 1
  }
  for (i = 1; i <= comment_count; i++) {
    text = comments[i]
    match(text, /fence\.[a-z_]+./)
    if (index(earlier, substr(text, 1, RSTART + RLENGTH - 1))) continue
    name = substr(text, RSTART + 6, RLENGTH - 7)
    if (name in lacking) sub(/ IS[ \n]'.*/, " IS 'Requires the extension (ZF012).';", text)
    sql = sql wrap_all(expand_line(text))
  }
  return sql
}

# Finds the statements whose first line matches a pattern, and the text before each and after the
# last. Returns their number.
function split_statements(sql, pattern, statements, before,    lines, total, i, line, open, quotes,
                          atomic, count) {
  total = split(sql, lines, "\n")
  for (i = 1; i <= total; i++) {
    line = lines[i]
    if (!open && quotes % 2 == 0 && line ~ pattern) open = ++count
    if (open) statements[open] = statements[open] line "\n"
    else if (i < total) before[count + 1] = before[count + 1] line "\n"
    quotes += gsub(/[$][$]/, "", line)
    if (line ~ /^(BEGIN ATOMIC|END;)$/) atomic = line != "END;"
    if (quotes % 2 == 0 && !atomic && line ~ /;( +--.*)?$/) open = 0
  }
  return count
}

# The words of a CREATE statement through the object's name.
function object_of(statement) {
  return match(statement, /^CREATE [A-Z ]+ [a-z_.0-9]+/) ? substr(statement, 1, RLENGTH) : ""
}

# Replacing a view waits for its readers, so its layout must not count as a change.
function essence(statement) {
  if (statement !~ /^(CREATE FUNCTION|COMMENT) /) gsub(/--[^\n']*\n|[ \n]/, "", statement)
  return statement
}

function replacing(statement,    end) {
  end = index(statement, "\n")
  return wrap("CREATE OR REPLACE" substr(statement, 7, end - 7)) substr(statement, end)
}

# A changed function or view is replaced, which keeps its privileges and what depends on it. Any
# other changed object is left to an ALTER in the step.
function changes(old_path, new_path,    old, new, count, i, released, object, sql) {
  count = split_statements(expand(old_path), "^(CREATE|COMMENT) ", old)
  for (i = 1; i <= count; i++) released[essence(old[i])] = released[object_of(old[i])] = 1
  count = split_statements(expand(new_path), "^(CREATE|COMMENT) ", new)
  for (i = 1; i <= count; i++) {
    if (essence(new[i]) in released) continue
    object = object_of(new[i])
    if (object == "" || !(object in released)) sql = sql new[i]
    else if (object ~ /^CREATE (FUNCTION|VIEW) /) sql = sql replacing(new[i])
  }
  return sql
}

# The names of the steps give the order of the releases, so no versions are compared.
function release_after(release) {
  if (!match(steps, "," release "--[^,]+")) fail("no step starts at release " release)
  return substr(steps, RSTART + length(release) + 3, RLENGTH - length(release) - 3)
}

# Each definition has its own EXECUTE, because the server quotes the whole string in an error.
function steps_from(release,    step, sql, statements, before, count, i) {
  if (release == version) return ""
  step = release "--" release_after(release)
  count = split_statements(expand("migrations/pg/fence--" step ".sql"), "^(CREATE|COMMENT) ",
                           statements, before)
  sub(/^\\echo[^\n]*/, "-- " step, before[1])
  for (i = 1; i <= count + 1; i++) sql = sql "EXECUTE $step$\n" before[i] statements[i] "$step$;\n"
  return sql steps_from(release_after(release))
}

# Breaks a generated line at 100 columns, after a comma if it can. SQL joins the pieces of a string
# constant that stand on consecutive lines.
function wrap(line,    indent, i, quoted, cut, cut_quoted, comma) {
  if (length(line) <= 100 || line ~ /^ *--/) return line
  match(line, /^ */)
  indent = substr(line, 1, RLENGTH) (continued ? "" : "  ")
  for (i = RLENGTH + 1; i <= 100; i++) {
    if (substr(line, i, 1) == "'") quoted = !quoted
    else if (substr(line, i, 1) == " " && (quoted ? i < 100 : 1) && substr(line, i - 1, 1) != "'") {
      cut = i
      cut_quoted = quoted
      if (!quoted && substr(line, i - 1, 1) == ",") comma = i
    }
  }
  if (comma) { cut = comma; cut_quoted = 0 }
  if (!cut) return line
  continued++
  line = substr(line, 1, cut - 1) (cut_quoted ? "'" : "") "\n" \
    wrap(indent (cut_quoted ? "' " : "") substr(line, cut + 1))
  continued--
  return line
}

function wrap_all(text,    lines, count, i, sql) {
  count = split(text, lines, "\n")
  for (i = 1; i <= count; i++) if (lines[i] != "") sql = sql wrap(lines[i]) "\n"
  return sql
}

function expand_line(line,    name, sql) {
  if (line ~ /^-- @plpgsql_check_options:/) return line "\n"
  while (match(line, /@(VERSION|RELEASES|[a-z_]+)/)) {
    name = substr(line, RSTART + 1, RLENGTH - 1)
    sql = sql substr(line, 1, RSTART - 1)
    line = substr(line, RSTART + RLENGTH)
    sql = sql expand_name(name)
  }
  return (sql == "" || sql ~ /\n/ ? sql line : wrap(sql line)) "\n"
}

# A function's SET search_path does not protect its DECLARE section. Whoever may call it can have
# plpgsql_validator() compile it first, under a path on which "text" is a domain with a CHECK.
function qualified(line,    name) {
  if (!match(line, /^  [a-z_]+ [a-z]/)) return line
  name = substr(line, 1, RLENGTH - 1)
  line = substr(line, RLENGTH)
  sub(/^[a-z]+(\[\])? COLLATE /, "&pg_catalog.", line)
  # The grammar resolves these three names itself.
  return name (line ~ /^([a-z_]+[.]|(bigint|boolean|integer)[[ ;])/ ? "" : "pg_catalog.") line
}

function expand(path,    folder, line, status, word, sql, recent, declares) {
  folder = path
  sub(/[^\/]*$/, "", folder)
  while ((status = (getline line < path)) > 0) {
    if (line ~ /^(DECLARE|BEGIN)$/) declares = line == "DECLARE" && path !~ /[0-9][.]sql$/
    else if (declares) line = qualified(line)
    split(line, word, " ")
    if (line ~ /^\\ir /) recent = recent expand(folder word[2])
    else if (line ~ /^\\changes /) recent = recent changes(folder word[2], folder word[3])
    else if (line ~ /^\\layer /) recent = recent layer(folder word[2])
    else if (line ~ /^\\marked /) recent = recent marked[substr(line, 9)] "\n"
    else if (line == "\\steps") recent = recent steps_from(start)
    else if (line == "\\from_extension") recent = recent from_extension(sql recent)
    else if (line !~ /-- layer: [a-z_]+$/ || !index("," without ",", "," word_after(line, "-- layer: ") ",")) recent = recent expand_line(line)
    # awk copies a string to append to it, so a line at a time would take quadratic time.
    if (length(recent) > 8000) { sql = sql recent; recent = "" }
  }
  sql = sql recent
  if (status < 0) fail("cannot read " path)
  close(path)
  # Only a superuser may set a parameter that the server does not know.
  if (folder ~ /portable\/$/) gsub(/[ \n]+SET citus\.[a-z_]+ = off/, "", sql)
  # Its settings are no parameters of the server.
  while (folder ~ /sql\/portable\/$/ && match(sql, /fence\.(evict_after|commit_wait|failover_wait|history_rows)/))
    sql = substr(sql, 1, RSTART - 1) substr(sql, RSTART + 6)
  return sql
}

END { if (!failed) printf "%s", expand(script) }
