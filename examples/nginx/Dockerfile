# Debian's nginx and this package, with kubesup as the entrypoint. Build the kubesup image first with `make image`.
FROM kubesup:0.2.0 AS kubesup
FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends nginx && rm -rf /var/lib/apt/lists/*
COPY --from=kubesup /bin/kubesup /usr/local/bin/kubesup
COPY SHUTDOWN_SIGNAL default.toml /nginx/
COPY config /nginx/config
COPY hooks /nginx/hooks
USER 65534:65534
ENTRYPOINT ["kubesup"]
