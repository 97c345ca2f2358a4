version: 2

updates:
  # The two small modules use the library from this repository, so they must follow its go.mod.
  - package-ecosystem: gomod
    directories: [/, /applier/sqltools, /examples/broker]
    schedule:
      interval: weekly
    commit-message:
      prefix: dependencies
    groups:
      library:
        patterns: ["*"]

  - package-ecosystem: gomod
    directories: [/tools, /tools/nfpm]
    schedule:
      interval: monthly
    commit-message:
      prefix: tools
    groups:
      tools:
        patterns: ["*"]

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: ci
    groups:
      actions:
        patterns: ["*"]
