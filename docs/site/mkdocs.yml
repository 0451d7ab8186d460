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
      pygments_lang_class: true  # for fence.css
      extend_pygments_lang: [{name: pgsql, lang: postgresql}]
  - pymdownx.superfences: {preserve_tabs: true}

plugins:
  - search:
      # Not the underscore, so that max_stall is one word. Not the point of 0.5 either.
      # The prefix of fence.failover_wait is dropped, or it would match every function's name.
      separator: '\bfence\.(?=[a-z]+_)|[\s\-,:;!?=*|/"''`()\[\]{}]+|\.(?!\d)|&[lg]t;'

nav:
  - Home: README.md
  - All pages: docs/README.md
  - The short manual for SQL:
      - docs/concepts.md
      - Tutorial: docs/tutorial.md
      - docs/guide/transaction-locks.md
      - docs/guide/oplog.md
      - docs/guide/leases.md
      - docs/guide/protect.md
      - docs/guide/drivers.md
      - docs/operations/production.md
  - More in SQL:
      - docs/guide/feed.md
      - docs/guide/locks.md
      - docs/guide/shards.md
  - In a program:
      - docs/guide/queues.md
      - docs/guide/scheduled.md
      - docs/guide/leaders.md
      - docs/guide/current-owner.md
      - docs/guide/stalls.md
      - docs/guide/fleets.md
      - docs/guide/testing.md
      - examples/recipes/README.md
      - Examples:
          - PostgreSQL: examples/postgresql/README.md
          - SQLite: examples/sqlite/README.md
          - C++: examples/cpp/README.md
  - Your stack:
      - docs/guide/python.md
      - docs/guide/django.md
      - docs/guide/fastapi.md
      - docs/guide/node.md
      - docs/guide/nestjs.md
      - docs/guide/fastify.md
      - docs/guide/spring.md
      - docs/guide/go.md
      - docs/guide/cpp.md
  - Production:
      - docs/operations/install.md
      - docs/operations/managed.md
      - docs/operations/monitoring.md
      - docs/operations/troubleshooting.md
      - docs/operations/executors.md
      - docs/operations/privileges.md
      - docs/operations/eviction.md
      - docs/operations/failover.md
      - docs/operations/backup.md
      - docs/operations/upgrade.md
      - CHANGELOG.md
      - docs/guide/sweeping.md
      - Other tools:
          - docs/operations/poolers.md
          - docs/operations/schema-tools.md
          - docs/operations/tools.md
          - docs/operations/supabase.md
          - docs/operations/citus.md
  - Reference:
      - SQL:
          - Overview: docs/reference/README.md
          - docs/reference/oplog.md
          - docs/reference/lease.md
          - docs/reference/protect.md
          - docs/reference/delegation.md
          - docs/reference/shard.md
          - docs/reference/admin.md
          - docs/reference/diagnose.md
          - docs/reference/settings.md
      - Clients:
          - docs/reference/clients.md
          - docs/reference/python.md
          - docs/reference/node.md
          - docs/reference/go.md
          - docs/reference/java.md
          - docs/reference/cpp.md
      - docs/reference/cli.md
      - docs/reference/errors.md
      - docs/guarantees.md
      - docs/limits.md
      - docs/support.md
      - docs/comparison.md
      - docs/performance.md
      - docs/recovery.md
  - For contributors:
      - CONTRIBUTING.md
      - docs/internals/README.md
      - bench/README.md
      - SECURITY.md
