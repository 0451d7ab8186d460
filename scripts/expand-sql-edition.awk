# The directives that only the SQL edition has; expand-sql.awk lists them. This file comes first, so
# that the other's rules see none of the edition's sources.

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
  if ($0 !~ /^CREATE (FUNCTION|VIEW) /) fail(FILENAME ":" FNR ": a mark must precede its definition")
  name = $2 == "VIEW" ? $3 : signature_of(read_until("[)]"))
  for (mark in pending)
    marked[mark] = marked[mark] (marked[mark] ? ",\n" : "") wrap("      '" name "'")
  split("", pending)
  has_marks = 0
}

FILENAME ~ /^sql\/portable\// { next }
