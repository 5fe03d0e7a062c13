# Debian's HAProxy and this package, with kubesup as the entrypoint. Build the kubesup image first with `make image`.
FROM kubesup:0.2.0 AS kubesup
FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends haproxy && rm -rf /var/lib/apt/lists/*
COPY --from=kubesup /bin/kubesup /usr/local/bin/kubesup
COPY SHUTDOWN_SIGNAL default.toml /haproxy/
COPY config /haproxy/config
COPY hooks /haproxy/hooks
USER 65534:65534
ENTRYPOINT ["kubesup"]
