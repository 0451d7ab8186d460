"""The clients' public names, from other sources than those of the generated references.

A member is `Type.member` in every language, and a parameter is `function(parameter)`."""
import inspect
import json
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from commands import succeed
from go_programs import go
from java_programs import built_client
from pgserver import TOP

HEADERS = TOP / "client/include/fence"
# These stay as they were released, so a name in them needs no description.
HEADERS_OF_0_1_0 = "code database error executor invocation locks log retry router value".split()

# What the package has at run time, and what TypeScript's checker says that it declares.
NODE = """
const ts = require(process.argv[1]), fencedb = require('./client/node');
const join = (type, member) => typeof member === 'string' ? `${type}.${member}`
  : `${type}[${member.description.replace('nodejs', 'Symbol')}]`;
const classes = { ...fencedb, Fleet: require('./client/node/join').Fleet };
for (const [name, { prototype }] of Object.entries(classes)) {
  console.log(name);
  if (!['Session', 'Owner', 'Fleet'].includes(name)) continue;
  for (const member of Reflect.ownKeys(prototype)) {
    if (member !== 'constructor' && member !== util.inspect.custom) console.log(join(name, member));
  }
}
const program = ts.createProgram(['client/node/index.d.ts'], { noLib: true, noResolve: true });
const checker = program.getTypeChecker();
const declared = checker.getSymbolAtLocation(program.getSourceFile('client/node/index.d.ts'));
for (const symbol of checker.getExportsOfModule(declared)) {
  console.log(symbol.name);
  if (!symbol.members || symbol.flags & ts.SymbolFlags.TypeAlias) continue;
  const members = checker.getDeclaredTypeOfSymbol(symbol).getProperties();
  for (const { name } of [...members, ...symbol.exports?.values() ?? []]) {
    if (!/^(__|prototype$)/.test(name)) console.log(join(symbol.name, name));
  }
}"""


def of_python(fencedb: Any) -> set[str]:
    def public(names: Iterable[str]) -> set[str]:
        return {name for name in names if not name.startswith("_")}

    def parameters(name: str, function: Any) -> set[str]:
        return {f"{name}({one})" for one in inspect.signature(function).parameters if one != "self"}

    # Only an instance shows what a constructor assigns. None of these connects.
    instances = [fencedb.Owner(list, "n", "k"), fencedb.AsyncOwner(list, "n", "k"),
                 fencedb.Session(list), fencedb.AsyncSession(list), fencedb.FenceError("")]
    names = {"__version__"}
    for name in public(dir(fencedb)):
        thing = getattr(fencedb, name)
        names |= {name}
        if inspect.isfunction(thing) or re.fullmatch("(Async)?(Owner|Session)", name):
            names |= parameters(name, thing)
        if inspect.isclass(thing):
            assigned = [key for one in instances if type(one) in thing.__mro__ for key in vars(one)]
            builtin = next(base for base in thing.__mro__ if base.__module__ == "builtins")
            for member in public(dir(thing) + assigned) - set(dir(builtin)):
                names.add(f"{name}.{member}")
                function = getattr(thing, member, None)
                is_linked = any(getattr(base, member, None) is function for base in thing.__bases__
                                if base.__name__ in fencedb.__all__)  # described with the base
                if inspect.isfunction(function) and not is_linked:
                    names |= parameters(f"{name}.{member}", function)
    return names


def of_node(modules: Path) -> set[str]:
    return set(succeed("node", "-e", NODE, modules / "typescript").split())


def of_go() -> set[str]:
    text = go("doc", "-all", "fencedb")
    names = {f"{kind}.{name}".lstrip(".") for kind, name in re.findall(
        r"^(?:func (?:\(\w+ \*?(\w+)\) )?|type |var |const )(\w+)", text, re.M)}
    blocks = re.findall(r"^(?:type (\w+) \w+ \{|(?:var|const) \()\n(.*?)^[})]", text, re.M | re.S)
    for kind, body in blocks:
        names |= {f"{kind}.{name}".lstrip(".") for name in re.findall(r"^\t([A-Z]\w*)", body, re.M)}
        for embedded in re.findall(r"^\t\*(\w+)$", body, re.M):
            names |= {kind + name.removeprefix(embedded) for name in names
                      if name.startswith(f"{embedded}.")}
    return names


def of_java() -> set[str]:
    """Those of the core, and Spring's annotation."""
    core, spring, _ = built_client("boot3")
    names, kind = set(), ""
    for line in succeed("javap", "-public", *core.glob("fencedb/*.class"),
                        spring / "fencedb/spring/Fenced.class").splitlines():
        if line.endswith("{"):
            public = re.match(r"public .*?(?:class|interface) [a-z.]+([\w$]+)", line)
            if kind := public[1].replace("$", ".") if public else "":
                names.add(kind)
        elif kind and (method := re.search(r" (\w+)\(", line)):
            names.add(f"{kind}.{method[1]}")
    return names


def declared(node: dict[str, Any], prefix: str = "") -> Iterator[str]:
    """The public names in a node of clang's syntax tree."""
    is_public = node.get("tagUsed") != "class"
    for child in node.get("inner", []):
        kind, name = child["kind"], re.sub(r"<\w+>$", "", child.get("name", ""))
        if kind == "AccessSpecDecl":
            is_public = child["access"] == "public"
        elif not is_public or child.get("isImplicit"):
            continue
        elif kind in ("NamespaceDecl", "ClassTemplateDecl", "FunctionTemplateDecl"):
            yield from declared(child, prefix)
        elif kind == "EnumDecl" or child.get("completeDefinition"):
            yield prefix + name
            yield from declared(child, f"{prefix}{name}.")
        elif re.fullmatch(r"(CXX(Method|Constructor|Destructor|Conversion)|Function|Field|Var"
                          r"|TypeAlias|Typedef|EnumConstant)Decl", kind):
            if not child.get("explicitlyDefaulted") and not child.get("explicitlyDeleted"):
                yield prefix + name


def of_cpp(headers: list[str] | None = None) -> set[str]:
    paths = [HEADERS / f"{name}.h" for name in headers] if headers else HEADERS.glob("*.h")
    dump = succeed("clang++-22", "-std=c++23", "-fsyntax-only", f"-I{HEADERS.parent}",
                   *(f"--include={path}" for path in paths), "-Xclang", "-ast-dump=json",
                   "-Xclang", "-ast-dump-filter=fence", "-xc++", "/dev/null")
    trees = json.loads("[" + dump.replace("\n}\n{", "\n},{") + "]")
    return {name for tree in trees if tree.get("name") == "fence" for name in declared(tree)}
