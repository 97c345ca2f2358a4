# From the top of the repository: docker build -f packaging/Dockerfile -t waltz .
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o /out/ ./cmd/waltz ./examples/ledger
RUN go run ./scripts/licenses /out/waltz /out/ledger >THIRD_PARTY_LICENSES

FROM debian:stable-slim
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ /usr/local/bin/
COPY --from=build /src/LICENSE /src/THIRD_PARTY_LICENSES /usr/share/doc/waltz/
RUN useradd --system --uid 999 --user-group waltz && install -d -o waltz -g waltz /var/lib/waltz
USER 999:999
VOLUME /var/lib/waltz
EXPOSE 7171 7272
ENTRYPOINT ["waltz"]
# This needs the variables for TLS, or WALTZ_TRUST_NETWORK=true.
CMD ["dev", "--dir", "/var/lib/waltz/log", "--listen", "0.0.0.0:7171"]
