# The intended breaks of the last release's documented programs. TestTheLastReleasesProgramsWork makes these
# edits, in order, to that release's pages and examples, and then runs them. Remove all entries when
# testrun.LastRelease moves on. An entry looks like this:
#
#   - step: Delete `--edition 2` from your commands.
#     edits:
#       - files: ["*.md", "examples/ledger/*/*.go"]
#         find: ' --edition 2\b'
#         replace: ''
#
# step     is quoted from "Do this" in the first section of CHANGELOG.md. Line breaks don't matter.
# files    are patterns of path.Match. One without a slash matches a file's name in any folder.
# find     is a regular expression. Each edit must change something.
# replace  may use the groups of find, as ${1}.
#
# The README and the tutorial run the program that the page shows, so an edit of that program names the page, too.
- step: Delete `Edition`, `StableEffectKeys`, `BlockUnknownKinds` and `--edition 2`.
  edits:
    - { files: ["*.md"], find: ' --edition 2\b', replace: '' }
    - { files: ["*.go", "*.md"], find: ', Edition: 2\b|\bEdition: +2, ?|\t(o|box)\.Edition = .*\n', replace: '' }
    - { files: ["examples/stock/*_test.go"], find: '\{Edition: 2\}', replace: '{}' }
    - { files: ["examples/ledger/service/service.go"], find: 'Edition: o\.Edition, ', replace: '' }
    - { files: ["examples/ledger/view/*.go"], find: '\bo\.Edition\b|v\.Status\(\)\[0\]\.Edition', replace: '2' }
- step: Delete the flags `--services`, `--sinks`, `--heartbeats` and `--kinds` of `waltz migrate`
  edits:
    - { files: ["*.md"], find: '(waltz migrate .*) --(services|sinks|heartbeats|kinds)\b', replace: '${1}' }
- step: name that in your own grants instead of `waltz_schema_version`
  edits:
    - { files: ["*.md"], find: '\bwaltz_schema_version\b', replace: 'waltz_migrations' }
- step: must ignore fields that it does not know, such as `stamp`
  edits:
    - { files: ["client-protocol.md"], find: '(?m)^( {6})("count": 1|"partition": 1)\n', replace: "${1}${2},\n${1}\"stamp\": \"…\"\n" }
- step: Delete `Heartbeat`, `PipelineExec` and `NoKinds` from `applier.Options`, and `Record` from the options of a verification.
  edits:
    - { files: ["*.go", "*.md"], find: '(?m)^\t(options\.Heartbeat =|o\.Heartbeat =|Heartbeat \*applier).*\n|, Heartbeat: o\.Heartbeat', replace: '' }
    - { files: ["examples/ledger/view/database.go"], find: '(?s)// Heartbeat returns.*?\n}\n', replace: '' }
    - { files: ["examples/stock/main.go"], find: '\t"database/sql"\n', replace: '' }
    - { files: ["*.go", "*.md"], find: ', Record: true', replace: '' }
- step: Delete `LazySnapshot` from `txcontext.Options`.
  edits:
    - { files: ["*.go", "*.md"], find: '\{LazySnapshot: true(, )?', replace: '{' }
- step: a backup now makes [packs](docs/operating/backup.md#packs)
  edits:
    - { files: ["docs/operating/backup.md"], find: 'deleted_objects  2', replace: 'deleted_objects  1' }
- step: Replace `app.NewSandbox` with `service.NewSandbox`
  edits:
    - { files: ["*.go", "*.md"], find: 'app\.NewSandbox', replace: 'service.NewSandbox' }
    - { files: ["billing_test.go"], find: '\t"[^"]+/waltz/app"\n', replace: '' }
- step: Set `Work.Request` wherever you set `Work.Key`
  edits:
    - { files: ["examples/stock/stock.go"], find: 'partitionOf\((\w)\.Item\),\n\t\tKey: +key,', replace: '${0} Request: ${1},' }
    - { files: ["examples/ledger/ledger/transfer.go"], find: 'Key: key, Execute:', replace: 'Key: key, Request: key, Execute:' } # the ledger compares the orders itself
- step: Pass `txcontext.Unguarded(ctx)` to each query whose result may be stale
  edits:
    - files: ["examples/ledger/ledger/lifecycle.go", "examples/ledger/ledger/relay.go", "examples/ledger/ledger/transfer.go"]
      find: '\bb\.(Parties|Crossing)\(ctx,'
      replace: 'b.${1}(txcontext.Unguarded(ctx),'
- step: Add `--create` where `waltz log append` or `log import` is meant to create a log in PostgreSQL.
  edits:
    - { files: ["docs/operating/postgresql.md"], find: 'waltz log append hello', replace: 'waltz log append --create hello' }
- step: Send `stamp` with each append over HTTP
  edits:
    - { files: ["docs/http.md"], find: '"high_water_mark":0,"request_id"', replace: '"high_water_mark":0,"stamp":"0","request_id"' }
