"""A Project in TypeScript. It is compiled once, so a test edits its copy of the JavaScript."""
import functools
import re
import shutil

from commands import succeed
from docs.guide_project import PROJECTS, Project, apply_diff, blocks
from node_modules import generate_prisma, link_frameworks
from pgserver import TOP

NODE_GUIDES = "nestjs", "fastify"


def new_package(folder):
    link_frameworks(shutil.copytree(PROJECTS / "node", folder, dirs_exist_ok=True))
    # The layout that npm installs, because an ES module finds the types through package.json.
    package = folder / "node_modules/fencedb"
    built = package.resolve()
    package.unlink()
    (package / "client").mkdir(parents=True)
    (package / "client/node").symlink_to(built)
    shutil.copy(TOP / "package.json", package)


def compile_package(folder):
    succeed("node", folder / "node_modules/typescript/bin/tsc", "--project", folder)


@functools.cache
def compiled(guide, folder):
    new_package(folder)
    shutil.copytree(PROJECTS / guide, folder, dirs_exist_ok=True)
    for diff in *blocks(guide, "diff"), (folder / "liveness.diff").read_text():
        apply_diff(folder, diff)
    for block in blocks(guide, "ts"):
        name, continued = re.match(r"// (\S+\.ts)(, continued)?\n", block).groups()
        with (folder / name).open("a" if continued else "x") as file:
            file.write(block)
    for schema in folder.glob("*.prisma"):
        generate_prisma(schema)
    compile_package(folder)
    return folder


class NodeProject(Project):
    sources = "*.js"

    def __init__(self, guide, tmp_path_factory, server, database):
        original = compiled(guide, tmp_path_factory.getbasetemp() / guide)
        super().__init__(guide, tmp_path_factory.mktemp("project"), server, database, original)
        self.interpreter = "node", "--test-reporter=tap"

    def remove_hook(self):
        self.edit(r"followOwner\(", "(")
        if self.guide == "nestjs":
            self.edit(r"return prismaExtension\(this\);", "")

    def take_lease_from_environment(self):
        self.edit(r"(new Session\(.*?Client\(.*?\))(?:, \{(.*)\})?\);",
                  r"\1, { lease: process.env.LEASE, \2});")
