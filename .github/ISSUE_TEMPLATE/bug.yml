name: Bug report
description: Waltz gives a wrong result, fails, or differs from its manual.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: >-
        Remove passwords, keys and personal data from what you paste.
        [Report a vulnerability privately](https://github.com/waltz-log/waltz/blob/main/SECURITY.md), and not here.

  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Include the whole error message, and the log output around it.
    validations:
      required: true

  - type: textarea
    id: steps
    attributes:
      label: Steps that show it
      description: A small program, a sink file or a list of commands helps most.

  - type: textarea
    id: version
    attributes:
      label: Version
      description: >-
        The output of `waltz version`, or of `go list -m github.com/waltz-log/waltz` in your module.
        If several releases of Waltz run together, name them all.
      render: text
    validations:
      required: true

  - type: textarea
    id: setup
    attributes:
      label: Setup
      description: >-
        Do you use transaction contexts, a sink or a declared service?
        Is the log in PostgreSQL, in a folder or on a cluster? Which database has the tables, in which version, and behind which proxy?
    validations:
      required: true

  - type: textarea
    id: status
    attributes:
      label: Status
      description: The output of `waltz status --log LOG --db DATABASE`, if the problem is in a running system.
      render: text
