# The configuration of `make site`. hooks.py derives the navigation from docs/README.md.
site_name: pgcursus
docs_dir: ../../docs
site_dir: ../../build/site
strict: true
hooks: [hooks.py]
extra_css: [assets/site.css]

plugins:
  - search:
      pipeline: [stemmer, stopWordFilter, trimmer]
      separator: '[\s\-,:!?=\[\]()"/]+'
      # With the default of 1000, one common word in a heading outranks a section that has all the words.
      fields:
        title: {boost: 4}

validation:
  absolute_links: warn
  anchors: warn
  omitted_files: warn
  unrecognized_links: warn

theme:
  name: material
  font: false # the theme would load its fonts from another host
  icon:
    logo: material/database-arrow-right
  features:
    - content.code.copy
    - navigation.footer
    - navigation.tabs
    - search.highlight
    - toc.follow
  palette:
    - media: "(prefers-color-scheme)"
      toggle: {icon: material/brightness-auto, name: Switch to light mode}
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-sunny, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-night, name: Follow the system}

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: diagram # drawn by diagrams.js
          format: !!python/name:pymdownx.superfences.fence_code_format
  - toc:
      permalink: true
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
