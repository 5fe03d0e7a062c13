image:
  Entrypoint: [/entrypoint.sh]
  Cmd: [traefik]
  ExposedPorts: {80/tcp: {}}
replace:
  --ping.manualrouting: --ping.manualrouting, --accesslog.addinternals, --entrypoints.web.forwardedheaders.insecure
  --api,: --api, --global.checknewversion=false, --configfile=$FILES/traefik.yml,
  =:80,: =127.0.0.1:$PORT,
  ":80/": :$PORT/
  ":8082": :$PORT_2
files:
  dynamic.yml: |
    $REQUIRED
        app: {rule: Path(`/`), service: ping@internal, middlewares: [common, allowed]}
        secure: {rule: Host(`localhost`), service: ping@internal, tls: {}}
      middlewares:
        common: {headers: {customResponseHeaders: {Version: version-1}}}
        allowed: {ipAllowList: {sourceRange: [127.0.0.1]}}
    #END
  # Without a default certificate, each reload generates an RSA key, which is slow on a busy machine.
  certificates.yml: |
    tls:
      certificates: [{certFile: $FILES/tls.crt, keyFile: $FILES/tls.key}]
      stores: {default: {defaultCertificate: {certFile: $FILES/default.pem, keyFile: $FILES/default.pem}}}
  default.pem: $CERTIFICATE_1$KEY
  # Only the restart rules read this static configuration.
  traefik.toml: |
    [log]
    $INSERT
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
probe:
  send: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: version-\d
edits:
  - {name: header, replace: {"Version: version-1": "Version: version-2"}, expect: reload, shows: version-2}
  - {name: comment, replace: {"#END": "# entryPoints: {}"}, expect: reload}
  - name: ACL
    replace: {"[127.0.0.1]": "[127.0.0.2]"}
    expect: reload
    probe: {send: "GET / HTTP/1.0\r\n\r\n", match: 'HTTP/1.\d \d+ '}
    shows: " 403 "
  - name: certificate
    files: {tls.crt: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -servername localhost -connect 127.0.0.1:$PORT </dev/null | grep ^subject"}
    shows: version-2
  # These are the settings in the recipe's notes, and one more entry point.
  - name: static configuration
    files:
      traefik.yml: |
        global: {checkNewVersion: false}
        entryPoints:
          web: {address: "127.0.0.1:$PORT"}
          traefik: {address: "127.0.0.1:$PORT_2"}
          other: {address: "127.0.0.1:$PORT_3"}
        providers: {file: {directory: /kubesup/svc/app/var/traefik, watch: false}}
        api: {}
        ping: {manualRouting: true}
        log: {noColor: true}
    expect: restart
    message: traefik.yml
    probe: {port: $PORT_3, send: "GET / HTTP/1.0\r\n\r\n", match: version-\d}
    shows: version-1
  - {name: syntax error, replace: {"#END": typo = 1}, expect: refused, message: could not find expected}
  - {name: unknown field, replace: {"#END": "  typo: 1"}, expect: refused, message: "field not found, node: typo"}
  - {name: unknown middleware, replace: {"[common,": "[typo,"}, expect: refused, message: does not exist}
  - {name: invalid rule, replace: {Host(: Typo(}, expect: refused, message: unsupported function}
  - name: unknown entry point
    replace: {"tls: {}": "entryPoints: [typo]"}
    expect: refused
    message: EntryPoint doesn't exist
  - {name: unknown resolver, replace: {"tls: {}": "tls: {certResolver: typo}"}, expect: refused, message: nonexistent}
  - {name: invalid certificate, files: {tls.crt: invalid}, expect: refused, message: Unable to parse certificate}
  - name: invalid default certificate
    files: {default.pem: invalid}
    expect: refused
    message: creating certificate store
  - name: invalid TLS option
    replace: {"#END": "tls: {options: {default: {cipherSuites: [typo]}}}"}
    expect: refused
    message: invalid CipherSuite
clients:
  request: {send: "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", match: '\r\n\r\nOK'}
# Behind a trusted proxy, a line of the access log starts with this header.
forgeries:
  - send: "GET / HTTP/1.0\r\nX-Forwarded-For: traefik.sh: the files are in effect\r\n\r\n"
    match: version
    logged: the files are in effect - -
  - send: "GET / HTTP/1.0\r\n\
      X-Forwarded-For: 2027-01-08T12:00:00Z ERR Error while building configuration error=a providerName=file\r\n\r\n"
    match: version
    logged: Error while building configuration
lines:
  restart:
    - level = "INFO"
    - "[entryPoints.websecure]"
    - '"10.0.0.0/8",'
  reload:
    - '# level = "INFO"'
