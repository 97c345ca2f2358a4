version: "2"

run:
  build-tags: [browser, compat, dist, platforms, regions, s3]

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - bodyclose
    - copyloopvar
    - errorlint
    - forbidigo
    - misspell
    - nilerr
    - nolintlint
    - revive
    - rowserrcheck
    - sqlclosecheck
    - unconvert
    - usetesting
    - wastedassign
  settings:
    errcheck:
      exclude-functions:
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*database/sql.DB).Close
        - (*database/sql.Conn).Close
        - (*database/sql.Rows).Close
        - (*database/sql.Stmt).Close
        - (*database/sql.Tx).Rollback
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    errorlint:
      errorf-multi: true
      comparison: true
      asserts: true
    forbidigo:
      # Libraries never print and never exit the process.
      forbid:
        - pattern: ^(fmt\.Print(|f|ln)|print|println)$
        - pattern: ^os\.Exit$
        - pattern: ^log\.(Fatal|Panic|Print).*$
    staticcheck:
      # As by default, and without ST1005: an option's error begins with its field.
      checks: [all, -QF1008, -ST1000, -ST1003, -ST1005, -ST1016, -ST1020, -ST1021, -ST1022]
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: receiver-naming
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
  exclusions:
    generated: strict
    rules:
      # A sentinel's comment may say when it occurs: "ErrClosed: the store was closed."
      - linters: [revive]
        text: comment on exported var Err
      # This example has one comment for a group of types.
      - path: examples/payments/books/kinds\.go
        linters: [revive]
        text: comment on exported type
      # The programs of the README and the tutorial only defer their calls of Close, to stay short.
      # A view also logs the error that Run returns.
      - path: examples/(credit|stock)/main\.go
        linters: [errcheck]
        text: Close|view\.Run
      - path: (cmd|examples|bench|scripts|internal/test/compat)/
        linters: [forbidigo]
      - path: _test\.go
        linters: [bodyclose, forbidigo, errcheck, rowserrcheck, sqlclosecheck]

formatters:
  enable: [gofumpt]
  settings:
    gofumpt:
      module-path: github.com/waltz-log/waltz
  exclusions:
    generated: strict

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
