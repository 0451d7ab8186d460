# The manual as a site; `make docs` builds it. hooks.py supplies the pages, by their paths in the repository.
site_name: Fence
site_description: Leader election, jobs that run once, and locks in PostgreSQL and SQLite, where a superseded owner cannot write
docs_dir: theme
hooks: [hooks.py]
use_directory_urls: false  # not every server answers for a folder with its index.html
extra_css: [fence.css]
extra:
  generator: false
  references: !ENV FENCE_REFERENCES  # the folder that `make client-references` fills

strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

# Material contacts other hosts for fonts, for a repo_url and for drawing mermaid, so all three are off.
theme:
  name: material
  font: false
  favicon: fence.svg
  icon:
    logo: material/fence
  features: [content.code.copy, navigation.footer, navigation.top, search.highlight]
  palette:
    - media: (prefers-color-scheme)
      toggle: {icon: material/brightness-auto, name: Switch to light mode}
    - media: '(prefers-color-scheme: light)'
      scheme: default
      toggle: {icon: material/brightness-7, name: Switch to dark mode}
    - media: '(prefers-color-scheme: dark)'
      scheme: slate
      toggle: {icon: material/brightness-4, name: Follow the system}

markdown_extensions:
  - toc: {permalink: true, toc_depth: 3}
  - pymdownx.highlight:
      extend_pygments_lang: [{name: pgsql, lang: postgresql}]
  - pymdownx.superfences: {preserve_tabs: true}

plugins:
  - search:
      # Not the underscore, so that max_stall is one word. Not the point of 0.5 either.
      # The prefix of fence.failover_wait is dropped, or it would match every function's name.
      separator: '\bfence\.(?=[a-z]+_)|[\s\-,:;!?=*|/"''`()\[\]{}]+|\.(?!\d)|&[lg]t;'

# The common path comes first.
nav:
  - Home: README.md
  - All pages: docs/README.md
  - Tutorial: docs/tutorial.md
  - docs/concepts.md
  - Guides:
      - docs/guide/programs.md
      - docs/guide/leases.md
      - docs/guide/stalls.md
      - docs/guide/scheduled.md
      - docs/guide/queues.md
      - docs/guide/protect.md
      - docs/guide/fleets.md
      - docs/guide/testing.md
      - docs/guide/oplog.md
      - examples/recipes/README.md
      - Examples:
          - PostgreSQL: examples/postgresql/README.md
          - SQLite: examples/sqlite/README.md
          - C++: examples/cpp/README.md
  - Frameworks:
      - docs/guide/django.md
      - docs/guide/fastapi.md
      - docs/guide/nestjs.md
      - docs/guide/fastify.md
      - docs/guide/spring.md
      - docs/guide/current-owner.md
      - docs/guide/web-servers.md
  - Clients:
      - docs/guide/python.md
      - docs/guide/node.md
      - docs/guide/go.md
      - docs/guide/cpp.md
      - docs/guide/drivers.md
      - docs/guide/writing-a-client.md
  - Production:
      - docs/operations/production.md
      - docs/operations/troubleshooting.md
      - docs/operations/managed.md
      - docs/operations/install.md
      - docs/operations/monitoring.md
      - docs/operations/jobs.md
      - docs/guide/sweeping.md
      - docs/operations/privileges.md
      - docs/operations/poolers.md
      - docs/operations/failover.md
      - docs/operations/backup.md
      - docs/operations/schema-tools.md
      - docs/operations/tools.md
      - docs/operations/supabase.md
      - docs/operations/upgrade.md
      - CHANGELOG.md
  - Choosing:
      - docs/comparison.md
      - docs/guarantees.md
      - docs/limits.md
      - docs/support.md
      - docs/performance.md
      - docs/recovery.md
  - Reference:
      - Overview: docs/reference/README.md
      - docs/reference/errors.md
      - docs/reference/lease.md
      - docs/reference/protect.md
      - docs/reference/oplog.md
      - docs/reference/admin.md
      - docs/reference/diagnose.md
      - docs/reference/settings.md
      - docs/reference/cli.md
      - docs/reference/python.md
      - docs/reference/node.md
      - docs/reference/go.md
      - docs/reference/java.md
      - docs/reference/cpp.md
  - Advanced:
      - docs/guide/shards.md
      - Reference of shard spaces: docs/reference/shard.md
      - docs/guide/locks.md
      - Reference of record locks: docs/reference/delegation.md
      - docs/operations/citus.md
  - Internals:
      - Overview: docs/internals/README.md
      - docs/internals/architecture.md
      - docs/internals/commit-check.md
      - docs/internals/sql-edition.md
      - docs/internals/locks.md
      - docs/internals/eviction.md
      - docs/internals/leases.md
      - docs/internals/lineage.md
      - docs/internals/sqlite.md
      - docs/internals/protected-tables.md
      - docs/internals/shards-and-record-locks.md
      - docs/internals/storage.md
      - docs/internals/file-format.md
      - docs/internals/upgrades.md
      - docs/internals/client-protocol.md
      - docs/internals/hooks.md
      - docs/internals/testing.md
      - docs/internals/decisions.md
      - CONTRIBUTING.md
      - SECURITY.md
