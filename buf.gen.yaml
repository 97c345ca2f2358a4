version: v2
inputs:
  - directory: proto
plugins:
  - local: [go, run, -modfile=tools/go.mod, google.golang.org/protobuf/cmd/protoc-gen-go]
    out: .
    opt: module=github.com/waltz-log/waltz
  - local: [go, run, -modfile=tools/go.mod, google.golang.org/grpc/cmd/protoc-gen-go-grpc]
    out: .
    opt: module=github.com/waltz-log/waltz
