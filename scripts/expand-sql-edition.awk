# The directives that only the SQL edition has; expand-sql.awk lists them. This file comes first, so
# that the other's rules see none of the edition's sources.

BEGIN { first_edition = "0.2.0" }

FILENAME == "migrations/portable/changed.txt" {
  if ($0 !~ /^#/) changed_in[substr($0, length($1) + 2)] = $1
  next
}

# The types of a function's input arguments, after its name.
function signature_of(header,    name, arguments, count, i, types) {
  gsub(/'[^']*'/, "", header)
  gsub(/[ \n]+/, " ", header)
  name = substr(header, 17, index(header, "(") - 17)
  header = substr(header, index(header, "(") + 1)
  count = split(substr(header, 1, index(header, ")") - 1), arguments, / *, */)
  for (i = 1; i <= count; i++) {
    if (arguments[i] ~ /^OUT /) continue
    sub(/^ ?(VARIADIC |INOUT )?[a-z_]+ /, "", arguments[i])
    sub(/ DEFAULT .*/, "", arguments[i])
    types = types (types == "" ? "" : ", ") arguments[i]
  }
  return name "(" types ")"
}

/^-- \[/ {
  mark = substr($0, 5, index($0, "]") - 5)
  if (mark !~ /^(PUBLIC may (execute|select)|no search_path)$/)
    fail(FILENAME ":" FNR ": unknown mark [" mark "]")
  pending[mark] = 1
  has_marks = 1
  next
}

has_marks {
  if ($0 !~ /^CREATE (FUNCTION|VIEW) /)
    fail(FILENAME ":" FNR ": a mark must stand directly above its definition")
  name = $2 == "VIEW" ? $3 : signature_of(read_until("[)]"))
  for (mark in pending)
    marked[mark] = marked[mark] (marked[mark] ? ",\n" : "") wrap("    '" name "'")
  split("", pending)
  has_marks = 0
}

FILENAME ~ /^sql\/portable\// { next }

# The releases from this one to the last, with commas between them.
function releases_from(release,    later) {
  later = release_after(release)
  return later == version ? release : release "," releases_from(later)
}

function last_changed(statement,    name) {
  name = statement ~ /^ALTER / ? substr(statement, 1, index(statement, "\n") - 1) : object_of(statement)
  return name in changed_in ? changed_in[name] : first_edition
}

# Functions and comments are always replaced. Replacing anything else waits for its users, so such
# a statement runs only in a database that predates the release since which it has been unchanged.
function layer(path,    statements, before, count, i, since, guard, sql, recent) {
  count = split_statements(expand(path), "^(CREATE|COMMENT|ALTER) ", statements, before)
  for (i = 1; i <= count + 1; i++) {
    since = ""
    if (i <= count && statements[i] !~ /^(CREATE FUNCTION|COMMENT) /) {
      since = last_changed(statements[i])
      gsub(/[.]/, ",", since)
    }
    # What stands between the statements, such as a DO block, always runs.
    if (guard && (since != guard || before[i] ~ /(^|\n)[A-Z]/)) {
      recent = recent "END IF;\n"
      guard = ""
    }
    if (since && !guard) before[i] = with_guard(before[i], guard = since)
    # The extension has it from a file that both include.
    if (before[i] ~ /\[no search_path\]/) sub(/\nSET search_path = [a-z_]+, [a-z_]+/, "", statements[i])
    if (statements[i] ~ /^CREATE (FUNCTION|VIEW) /) statements[i] = replacing(statements[i])
    recent = recent before[i] statements[i]
    if (length(recent) > 8000) { sql = sql recent; recent = "" }
  }
  return sql recent
}

# The IF goes above the statement's own comment, which follows the last empty line or DO block.
function with_guard(before, since) {
  match(before, /(--[^\n]*\n)*$/)
  return substr(before, 1, RSTART - 1) "IF old_version < '{" since "}' THEN\n" substr(before, RSTART)
}
