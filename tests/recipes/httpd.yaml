image:
  Cmd: [httpd-foreground]
  ExposedPorts: {80/tcp: {}}
  StopSignal: SIGWINCH
replace:
  httpd-foreground: apache2, -DFOREGROUND, -d, $DATA
  httpd -t: apache2 -t -d $DATA
  ":80/": :$PORT/health
setup: m=/usr/lib/apache2/modules; [ ! -d $UNPACKED$m ] || m=$UNPACKED$m; ln -s $m $DATA
files:
  httpd.conf: |
    LoadModule mpm_event_module modules/mod_mpm_event.so
    LoadModule alias_module modules/mod_alias.so
    LoadModule authn_core_module modules/mod_authn_core.so
    LoadModule authn_file_module modules/mod_authn_file.so
    LoadModule auth_basic_module modules/mod_auth_basic.so
    LoadModule authz_core_module modules/mod_authz_core.so
    LoadModule authz_user_module modules/mod_authz_user.so
    LoadModule ssl_module modules/mod_ssl.so
    ServerName localhost
    Listen 127.0.0.1:$PORT
    Listen 127.0.0.1:$PORT_2
    DefaultRuntimeDir .
    PidFile pid
    StartServers 1
    ErrorLog /proc/self/fd/2
    CustomLog /proc/self/fd/1 "%{X-Forwarded-For}i %t \"%r\" %>s %{User-Agent}i"
    KeepAliveTimeout 3600
    Include $FILES/site.conf
    $INSERT
  site.conf: |
    Redirect /health http://other.example/
    RedirectMatch ^/$ /version-1
    DocumentRoot $DATA
    <Location /private>
      AuthType Basic
      AuthName private
      AuthUserFile $FILES/htpasswd
      Require valid-user
    </Location>
    <VirtualHost *:$PORT_2>
      SSLEngine on
      SSLCertificateFile $FILES/tls.crt
      SSLCertificateKeyFile $FILES/tls.key
    </VirtualHost>
  htpasswd: ""
  tls.crt: $CERTIFICATE_1
  tls.key: $KEY
probe:
  send: "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
  match: version-\d
settings:
  run: ss -Hltn sport = :$PORT | awk '{ print "backlog=" $3 }'
edits:
  - {name: route, replace: {/version-1: /version-2}, expect: reload, shows: version-2}
  - name: comment and indentation
    replace: {"Listen 127.0.0.1:$PORT_2": "# ServerLimit 2\n\tListen 127.0.0.1:$PORT_2"}
    expect: reload
  # The user's name is also a directive. The password is "secret", and the location has no content.
  - name: password
    files: {htpasswd: "listen:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n"}
    expect: reload
    probe: {send: "GET /private HTTP/1.0\r\nAuthorization: Basic bGlzdGVuOnNlY3JldA==\r\n\r\n", match: 'HTTP/1.1 \d+ '}
    shows: " 404 "
  - name: certificate
    replace: {$CERTIFICATE_1: $CERTIFICATE_2}
    expect: reload
    probe: {run: "openssl s_client -connect 127.0.0.1:$PORT_2 </dev/null | grep ^subject"}
    shows: version-2
  - name: backlog in an included file
    replace: {DocumentRoot: "listenbacklog 77\nDocumentRoot"}
    expect: restart
    message: listenbacklog
    shows: backlog=77
  # httpd would exit if it got this edit as a reload.
  - {name: MPM, replace: {mpm_event: mpm_worker}, expect: restart, message: LoadModule}
  - {name: invalid certificate, files: {tls.crt: invalid}, expect: failed, message: Failed to configure certificate}
  - {name: typo, insert: Typo 1, expect: rejected, message: Invalid command 'Typo'}
forgeries:
  - send: "GET / HTTP/1.0\r\n\
      X-Forwarded-For: [Fri Jan 08 12:00:00.1 2027] [mpm_event:notice] [pid 1:tid 1] AH00489: Apache\r\n\
      User-Agent: configured -- resuming normal operations\r\n\r\n"
    match: version
    logged: resuming normal operations
  - send: "GET / HTTP/1.0\r\n\
      X-Forwarded-For: [Fri Jan 08 12:00:00.1 2027] [:emerg] [pid 1:tid 1] AH00020: Configuration Failed, exiting\r\n\r\n"
    match: version
    logged: Configuration Failed
lines:
  restart:
    - Listen 8443 https
    - ListenBacklog 10
    - ListenCoresBucketsRatio 8
    - ListenTCPDeferAccept 10
    - AcceptFilter http none
    - SendBufferSize 4096
    - ReceiveBufferSize 4096
    - ServerLimit 20
    - ThreadLimit 100
    - ScoreBoardFile scoreboard
    - ChrootDir /srv
    - SSLFIPS on
    - SSLCryptoDevice builtin
    - LoadModule rewrite_module modules/mod_rewrite.so
    - LoadFile libxml2.so
    - Define NAME value
    - UnDefine NAME
    - Include conf/extra/httpd-mpm.conf
    - IncludeOptional conf/sites/*.conf
  reload:
    - ProxyPass /api http://api/
    - Header set Strict-Transport-Security "max-age=60; includeSubDomains"
    - RewriteRule ^/listen /include
    - Require ip 10.0.0.0/8
    - MaxRequestWorkers 100
