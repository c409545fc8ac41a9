# Builds Queen's images with a container engine:
#
#   docker build -f deploy/Dockerfile --target broker -t queenmq/queen-broker:0.4.0 .
#
# The targets are broker, maintainer, sweeper, queen (all services, for trials) and queenctl.
# `make image` builds the same without an engine.
ARG GO_VERSION=1.26

FROM --platform=$BUILDPLATFORM golang:${GO_VERSION} AS build
WORKDIR /src
COPY . .
ARG TARGETOS
ARG TARGETARCH
ARG VERSION=devel
ARG REVISION
# One stage builds all programs, because they share most packages. deploy/image/build.go
# explains the build tag.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    for program in broker maintainer sweeper queen queenctl; do \
        CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH go build -trimpath -buildvcs=false -tags=grpcnotrace \
            -ldflags "-s -w -X github.com/queenmq/queen/services/internal/buildinfo.version=$VERSION -X github.com/queenmq/queen/services/internal/buildinfo.commit=$REVISION -X main.version=$VERSION" \
            -o /out/$program ./services/$program || exit 1; \
    done

FROM scratch AS base
ARG VERSION=devel
ARG REVISION
ARG CREATED
LABEL org.opencontainers.image.vendor="Queen" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.source="https://github.com/queenmq/queen" \
      org.opencontainers.image.url="https://github.com/queenmq/queen" \
      org.opencontainers.image.documentation="https://github.com/queenmq/queen#readme" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION" \
      org.opencontainers.image.created="$CREATED"
# Nothing outside a container reaches its loopback address. On this one, a broker needs tokens or
# JWT_ENABLED=false.
ENV QUEEN_BIND_ADDR=0.0.0.0
USER 65532:65532
WORKDIR /

FROM base AS broker
LABEL org.opencontainers.image.title="Queen broker" \
      org.opencontainers.image.description="HTTP service of Queen, a partitioned message queue on PostgreSQL"
COPY --from=build /out/broker /ko-app/broker
ENTRYPOINT ["/ko-app/broker"]

FROM base AS maintainer
LABEL org.opencontainers.image.title="Queen maintainer" \
      org.opencontainers.image.description="Retention and statistics of Queen, a partitioned message queue on PostgreSQL"
COPY --from=build /out/maintainer /ko-app/maintainer
ENTRYPOINT ["/ko-app/maintainer"]

FROM base AS sweeper
LABEL org.opencontainers.image.title="Queen sweeper" \
      org.opencontainers.image.description="Timers and key expiry of Queen, a partitioned message queue on PostgreSQL"
COPY --from=build /out/sweeper /ko-app/sweeper
ENTRYPOINT ["/ko-app/sweeper"]

FROM base AS queen
LABEL org.opencontainers.image.title="Queen" \
      org.opencontainers.image.description="All services of Queen, a partitioned message queue on PostgreSQL, for trials"
COPY --from=build /out/queen /ko-app/queen
ENTRYPOINT ["/ko-app/queen"]

FROM base AS queenctl
LABEL org.opencontainers.image.title="queenctl" \
      org.opencontainers.image.description="Command line of Queen, a partitioned message queue on PostgreSQL"
COPY --from=build /out/queenctl /ko-app/queenctl
ENTRYPOINT ["/ko-app/queenctl"]
