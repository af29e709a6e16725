# The documentation site. Build it with scripts/docs.
site_name: Skein
site_description: A distributed, linearizable key-value store that speaks the Redis protocol
docs_dir: ../../docs
site_dir: ../../.build/site
# So that the site also works from a directory, without a web server.
use_directory_urls: false
hooks: [repository_links.py]
plugins: [search, offline]

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, navigation.sections, navigation.tabs, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

markdown_extensions:
  - toc: {permalink: true}
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format }

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Overview:
      - Documentation: README.md
      - Introduction: introduction.md
      - benchmarks.md
      - stability.md
      - CHANGELOG.md
  - Using Skein:
      - Getting connected:
          - using/clients.md
          - using/applications.md
          - using/migrating.md
      - Guarantees and commands:
          - using/consistency.md
          - using/compatibility.md
          - using/commands.md
          - using/limits.md
      - Features:
          - using/caching.md
          - using/watching.md
          - using/json.md
          - using/json-paths.md
          - using/bloom.md
          - using/search.md
          - using/search-queries.md
          - using/search-libraries.md
          - using/search-compatibility.md
      - Other APIs:
          - using/http.md
          - using/etcd.md
          - using/etcd-compatibility.md
  - Operating Skein:
      - Setting up:
          - operating/tutorial.md
          - operating/sizing.md
          - operating/deployment.md
          - operating/kubernetes.md
          - operating/production.md
          - operating/security.md
      - Running:
          - operating/operations.md
          - operating/scaling.md
          - Growth: operating/growth.md
          - operating/placement.md
          - operating/monitoring.md
          - operating/console.md
          - operating/verify.md
          - operating/troubleshooting.md
      - Backup and recovery:
          - operating/backups.md
          - operating/full-backups.md
          - operating/recovery.md
          - operating/archive.md
          - operating/object-storage.md
          - operating/standby.md
      - Multiple regions:
          - operating/regions.md
          - operating/region-tradeoffs.md
          - operating/region-reference.md
      - Reference:
          - Configuration file: conf/skein.conf.md
          - operating/command-line.md
          - operating/statistics.md
          - operating/kubernetes-reference.md
  - Developing Skein:
      - CONTRIBUTING.md
      - developing/architecture.md
      - developing/correctness.md
      - developing/testing.md
      - developing/decisions.md
      - developing/etcd-commands.md
