image:
  Entrypoint: [/entrypoint.sh]
  Cmd: [traefik]
  ExposedPorts: {80/tcp: {}}
replace:
  --api,: --api, --accesslog, --global.checknewversion=false, --configfile=$FILES/traefik.yml,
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
    $INSERT
  certificates.yml: |
    tls: {certificates: [{certFile: $FILES/tls.crt, keyFile: $FILES/tls.key}]}
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
probe:
  send: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: version-\d
edits:
  - {name: header, replace: {"Version: version-1": "Version: version-2"}, expect: reload, shows: version-2}
  - {name: comment, insert: "# entryPoints: {}", expect: reload}
  - name: ACL
    replace: {"[127.0.0.1]": "[127.0.0.2]"}
    expect: reload
    probe: {send: "GET / HTTP/1.0\r\n\r\n", match: 'HTTP/1.\d \d+ '}
    shows: " 403 "
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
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
  - {name: syntax error, insert: typo = 1, expect: refused, message: could not find expected}
  - {name: unknown field, insert: "  typo: 1", expect: refused, message: "field not found, node: typo"}
  - {name: unknown middleware, replace: {"[common,": "[typo,"}, expect: refused, message: does not exist}
  - {name: invalid rule, replace: {Host(: Typo(}, expect: refused, message: unsupported function}
  - {name: unknown entry point, replace: {"tls: {}": "entryPoints: [typo]"}, expect: refused, message: EntryPoint doesn't exist}
  - {name: unknown resolver, replace: {"tls: {}": "tls: {certResolver: typo}"}, expect: refused, message: nonexistent}
  - {name: invalid certificate, files: {tls.crt: invalid}, expect: refused, message: Unable to parse certificate}
  - name: invalid default certificate
    insert: "tls: {stores: {default: {defaultCertificate: {certFile: missing, keyFile: missing}}}}"
    expect: refused
    message: creating certificate store
  - name: invalid TLS option
    insert: "tls: {options: {default: {cipherSuites: [typo]}}}"
    expect: refused
    message: invalid CipherSuite
clients:
  request: {send: "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", match: '\r\n\r\nOK'}
forgeries:
  - send: "GET /%0a2027-01-08T12:00:00Z%20ERR%20Error%20while%20building%20configuration%20 HTTP/1.0\r\n\r\n"
    match: "404"
    logged: building
