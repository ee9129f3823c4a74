# An image with a node (`strata`) and the load generator (`strata-loadgen`). Build it from the repository's root:
#     docker build --file Deploy/docker/Dockerfile --tag strata .
# The second stage installs the libraries that the programs load.
FROM swift:6.3.1-bookworm AS build

# Bookworm's security updates are wanted, so no versions are named.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        libjemalloc-dev liblua5.1-0-dev liblz4-dev libnghttp2-dev liburing-dev libzstd-dev lua-cjson-dev pkg-config \
        python3 zlib1g-dev \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /source
COPY . .
# The commit that `strata --version` prints: --build-arg STRATA_COMMIT="$(git rev-parse HEAD)".
ARG STRATA_COMMIT=""
# The programs are stripped, so debug information would only cost time.
ENV DEBUG_INFO=none
# The cache keeps the compiled dependencies for the next build.
RUN --mount=type=cache,target=/source/.build \
    Scripts/build --static-swift-stdlib --target Programs \
    && folder="$(Scripts/build --static-swift-stdlib --show-bin-path)" \
    && install -D --strip "$folder/Server" /image/usr/bin/strata \
    && install -D --strip "$folder/LoadGen" /image/usr/bin/strata-loadgen
RUN mkdir -p /image/usr/share/man/man1 \
    && /image/usr/bin/strata --version >/tmp/version \
    && for name in strata strata-loadgen; do \
        "/image/usr/bin/$name" --experimental-dump-help >/tmp/help.json \
        && Deploy/debian/make-manual "$(cut -d ' ' -f 2 /tmp/version)" "$(date +%F)" \
            </tmp/help.json >"/image/usr/share/man/man1/$name.1" || exit 1; \
    done

FROM debian:bookworm-slim

# Anybody may write to the data's folder, because platforms such as OpenShift choose the user.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        ca-certificates curl libjemalloc2 liblua5.1-0 liblz4-1 libnghttp2-14 libstdc++6 liburing2 libzstd1 lua-cjson \
        zlib1g \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 10001 strata \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/strata --shell /usr/sbin/nologin strata \
    && install --directory --owner=10001 --group=0 --mode=1777 /var/lib/strata
COPY --from=build /image/ /

# The node listens on all interfaces of the container, and the published ports decide who reaches it. It still needs
# certificates (STRATA_TLS_CERTIFICATE, STRATA_TLS_KEY, STRATA_TLS_AUTHORITY) or STRATA_INSECURE_LISTEN=true to start.
ENV STRATA_ADDRESS=0.0.0.0:9092 \
    STRATA_HTTP=0.0.0.0:8080 \
    STRATA_RESP=0.0.0.0:6379 \
    STRATA_PEER_PORT=9093 \
    STRATA_DATA=/var/lib/strata/data
USER 10001:10001
WORKDIR /var/lib/strata
VOLUME /var/lib/strata
EXPOSE 6379 8080 9092 9093

# A node hands its leaderships over before it ends, within 5 seconds. It runs as process 1 and starts no children, so
# it needs no init process.
STOPSIGNAL SIGTERM
# The check sends no secret, so it may accept any certificate.
HEALTHCHECK --interval=10s --timeout=3s --start-period=60s --retries=3 \
    CMD ["sh", "-c", "curl -fsSk -o /dev/null http${STRATA_TLS_CERTIFICATE:+s}://127.0.0.1:8080/healthz"]

# Default seccomp profiles forbid io_uring. For STRATA_IO=uring, run with the seccomp.json beside this file.
ENTRYPOINT ["/usr/bin/strata"]
