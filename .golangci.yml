version: "2"

run:
  allow-parallel-runners: true
  timeout: 30m

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - depguard
    - errcheck
    - errname
    - errorlint
    - forbidigo
    - gochecknoinits
    - goconst
    - govet
    - ineffassign
    - misspell
    - nilerr
    - noctx
    - nolintlint
    - revive
    - rowserrcheck
    - sloglint
    - staticcheck
    - testifylint
    - tparallel
    - unconvert
    - unparam
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
  settings:
    forbidigo:
      analyze-types: true
      forbid:
        - {pattern: ^segment\.Packer\.Pack$, msg: "writers pack segments through Packer.Build"}
    goconst:
      min-occurrences: 5
      min-len: 4
      ignore-string-values: [".*"]
    sloglint:
      static-msg: true
      no-global: all
      # The keys of all services stand in services/internal/logging.
      no-raw-keys: true
    testifylint:
      # The tests compare bytes and exact numbers where those are the contract.
      disable: [encoded-compare, float-compare, regexp]
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: blank-imports
        - name: context-as-argument
        - name: error-naming
        - name: error-return
        - name: errorf
        - name: indent-error-flow
        - name: receiver-naming
        - name: unexported-return
        - name: var-naming
    depguard:
      rules:
        # services/tests -> a service -> services/internal -> sql, never back.
        sql:
          list-mode: lax
          files: ["**/sql/*.go"]
          deny:
            - {pkg: github.com/queenmq/queen/pkg, desc: "sql imports nothing of the project"}
            - {pkg: github.com/queenmq/queen/services, desc: "sql imports nothing of the project"}
        # Applications import the SDK, so each of its dependencies becomes theirs.
        sdk:
          list-mode: strict
          files: ["**/pkg/client/**", "!**/pkg/client/otelqueen/**", "!$test"]
          allow:
            - $gostd
            - github.com/queenmq/queen/pkg/client
        clients:
          list-mode: lax
          files: ["**/pkg/client/**", "**/services/queenctl/**"]
          deny:
            - {pkg: github.com/queenmq/queen, desc: "the SDK and queenctl import nothing of the server"}
          allow:
            - github.com/queenmq/queen/pkg/client
            - github.com/queenmq/queen/services/queenctl
        leaves:
          list-mode: lax
          files: ["**/services/internal/wire/**", "**/services/internal/segment/**", "**/services/internal/envelope/**", "**/services/internal/headers/**", "**/services/internal/buildinfo/**", "**/services/internal/socket/**", "!$test"]
          deny:
            - {pkg: github.com/queenmq/queen/services, desc: "leaf packages import no other package of the server, apart from the cipher and the rules for headers"}
          allow:
            - github.com/queenmq/queen/services/internal/envelope
            - github.com/queenmq/queen/services/internal/headers
        platform:
          list-mode: lax
          files: ["**/services/internal/config/**", "**/services/internal/logging/**", "**/services/internal/telemetry/**", "**/services/internal/lifecycle/**", "**/services/internal/opsserver/**", "!$test"]
          deny:
            - {pkg: github.com/queenmq/queen/services/internal/schema, desc: "platform packages stay below the domain"}
            - {pkg: github.com/queenmq/queen/services/internal/store, desc: "platform packages stay below the domain"}
        broker:
          list-mode: lax
          files: ["**/services/broker/**"]
          deny:
            - {pkg: github.com/queenmq/queen/services/maintainer, desc: "services meet only in the database"}
            - {pkg: github.com/queenmq/queen/services/sweeper, desc: "services meet only in the database"}
            - {pkg: github.com/queenmq/queen/services/tests, desc: "product code never imports tests"}
        # The broker: app -> features, transact -> httpapi -> core -> the rest. The compiler rejects cycles among the rest.
        broker-features:
          list-mode: lax
          files:
            - "**/broker/internal/**"
            - "!**/broker/internal/app/**"
            - "!**/broker/internal/brokertest/calls/**"
            - "!**/broker/internal/features/**"
            - "!**/broker/internal/transact/**"
            - "!$test"
          deny:
            - {pkg: github.com/queenmq/queen/services/broker/internal/features, desc: "only app, transact and other features import a feature"}
            - {pkg: github.com/queenmq/queen/services/broker/internal/transact, desc: "transact imports features"}
        broker-httpapi:
          list-mode: lax
          files:
            - "**/broker/internal/**"
            - "!**/broker/internal/app/**"
            - "!**/broker/internal/httpapi/**"
            - "!**/broker/internal/**/http.go"
            - "!**/broker/internal/**/http_*.go"
            - "!**/broker/internal/features/sqs/sqsapi/**"
            - "!$test"
          deny:
            - {pkg: github.com/queenmq/queen/services/broker/internal/httpapi$, desc: "a feature keeps HTTP in its http.go and http_*.go"}
            - {pkg: github.com/queenmq/queen/services/broker/internal/httpapi/listener, desc: "only front ends know connections"}
        # Webhooks use HTTP as a client.
        broker-statuses:
          list-mode: lax
          files:
            - "**/broker/internal/features/**"
            - "**/broker/internal/transact/**"
            - "**/broker/internal/{core,deliver,entry,produce,settle}/**"
            - "!**/broker/internal/**/http.go"
            - "!**/broker/internal/**/http_*.go"
            - "!**/broker/internal/features/sqs/sqsapi/**"
            - "!**/broker/internal/features/webhooks/**"
            - "!$test"
          deny:
            - {pkg: net/http, desc: "logic serves every protocol, and only front ends know statuses"}
        broker-listener:
          list-mode: lax
          files: ["**/broker/internal/httpapi/listener/**", "**/broker/internal/httpapi/fastpath/**"]
          deny:
            - {pkg: github.com/queenmq/queen/services/broker/internal, desc: "the listener knows neither routes nor the engine"}
          allow:
            - github.com/queenmq/queen/services/broker/internal/httpapi/fastpath
        broker-commands:
          list-mode: lax
          files: ["**/broker/internal/check/**", "**/broker/internal/split/**", "!$test"]
          deny:
            - {pkg: github.com/queenmq/queen/services/broker/internal, desc: "check and split import nothing of the broker, apart from auth"}
          allow:
            - github.com/queenmq/queen/services/broker/internal/httpapi/auth
        maintainer:
          list-mode: lax
          files: ["**/services/maintainer/**"]
          deny:
            - {pkg: github.com/queenmq/queen/services/broker, desc: "services meet only in the database"}
            - {pkg: github.com/queenmq/queen/services/sweeper, desc: "services meet only in the database"}
            - {pkg: github.com/queenmq/queen/services/tests, desc: "product code never imports tests"}
        sweeper:
          list-mode: lax
          files: ["**/services/sweeper/**"]
          deny:
            - {pkg: github.com/queenmq/queen/services/broker, desc: "services meet only in the database"}
            - {pkg: github.com/queenmq/queen/services/maintainer, desc: "services meet only in the database"}
            - {pkg: github.com/queenmq/queen/services/tests, desc: "product code never imports tests"}
        shared:
          list-mode: lax
          files: ["**/services/internal/**"]
          deny:
            - {pkg: github.com/queenmq/queen/services, desc: "shared code imports no service"}
          allow:
            - github.com/queenmq/queen/services/internal
        # The suite writes its expected JSON by hand, so that a wrong type cannot hide itself.
        tests:
          list-mode: lax
          files: ["**/services/tests/**"]
          deny:
            - {pkg: github.com/queenmq/queen/services/internal/wire, desc: "expected JSON is written by hand"}
            - {pkg: github.com/queenmq/queen/services/internal/store, desc: "the suite drives built binaries"}
        # The broker's tests must not share a mistake with the SDK.
        harness:
          list-mode: lax
          files: ["**/services/tests/internal/harness/**", "**/services/tests/e2e/*.go"]
          deny:
            - {pkg: github.com/queenmq/queen/pkg/client, desc: "the harness and the end-to-end suite stay independent of the SDK"}
        # The chart is judged from outside, as a user has it.
        charts:
          list-mode: lax
          files: ["**/charts/tests/**"]
          deny:
            - {pkg: github.com/queenmq/queen/pkg, desc: "tests of the chart import nothing of the product"}
            - {pkg: github.com/queenmq/queen/services, desc: "tests of the chart import nothing of the product"}
        # One place for each library.
        echo:
          list-mode: lax
          files: ["!**/internal/httpapi/**", "!**/services/internal/opsserver/**"]
          deny:
            - {pkg: github.com/labstack/echo, desc: "echo stays in httpapi and opsserver"}
        pgx:
          list-mode: lax
          files:
            - "!**/services/internal/pgdb/**"
            - "!**/services/internal/schema/**"
            - "!**/services/internal/sqlcall/**"
            - "!**/services/internal/store/**"
            - "!**/services/internal/listing/**"
            - "!**/services/internal/testing/pgtest/**"
            - "!**/services/internal/testing/sqltest/**"
            - "!**/services/internal/pglocal/**"
            - "!**/services/internal/boot/store.go"
            - "!**/services/**/store.go"
            - "!**/services/**/store_*.go"
            - "!**/services/tests/**"
            - "!$test"
          deny:
            - {pkg: github.com/jackc/pgx, desc: "pgx stays in pgdb, schema, sqlcall, store, listing, the test servers and the store.go and store_*.go of a feature"}
        gossip:
          list-mode: lax
          files: ["!**/services/internal/hints/**"]
          deny:
            - {pkg: github.com/hashicorp/memberlist, desc: "gossip stays in hints"}
        codecs:
          list-mode: lax
          files: ["!**/services/internal/segment/**", "!**/services/tests/**", "!$test"]
          deny:
            - {pkg: github.com/klauspost/compress, desc: "compression stays in segment"}
            - {pkg: github.com/zeebo/xxh3, desc: "hashing stays in segment"}
        testing:
          list-mode: lax
          files: ["!$test", "!**/services/internal/testing/**", "!**/clienttest/**", "!**/brokertest/**", "!**/services/tests/**"]
          deny:
            - {pkg: github.com/queenmq/queen/services/internal/testing, desc: "test support stays in tests"}
            - {pkg: github.com/queenmq/queen/services/broker/internal/brokertest, desc: "test support stays in tests"}
            - {pkg: github.com/stretchr/testify, desc: "test support stays in tests"}
  exclusions:
    generated: lax
    presets: [std-error-handling]
    rules:
      - path: _test\.go
        linters: [goconst, noctx, unparam, bodyclose]
      - path: (_test\.go|services/internal/segment/|services/tests/)
        linters: [forbidigo]
      # The SDK cannot import the keys from services/internal/logging.
      - path: (_test\.go|services/tests/|pkg/client/|services/queenctl/)
        text: key should be a constant
        linters: [sloglint]

formatters:
  enable: [gofmt, goimports]
  exclusions:
    paths: [node_modules]
  settings:
    goimports:
      local-prefixes: [github.com/queenmq/queen]
