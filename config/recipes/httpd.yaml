title: Apache httpd
summary: It reloads, and finishes the requests in progress.
images: [httpd]
files:
  httpd.conf: /usr/local/apache2/conf/httpd.conf
  "httpd-*.conf": /usr/local/apache2/conf/extra/
  "*": /usr/local/apache2/conf/
chart-command: [httpd-foreground, -f, "{{file}}"]
health-check: http://pod-ip:{{port}}/
check: httpd -t -f {{file}}
reconfigure: signal:USR1
# A line of the access log has a bracket or a quote, so it matches neither pattern even if it starts with a header.
reconfigure-confirm: 'line:^\[[\w :.]+\] \[mpm_\w+:notice\] \[pid [\d:tid ]+\] AH00(163|292|489): [^"\[]* resuming normal operations$'
reconfigure-error: '^((AH00526|httpd|apache2): Syntax error |\[[\w :.]+\] \[(ssl)?:emerg\] \[pid [\d:tid ]+\] AH\d+: )[^"\[]*$'
# `Define`, `Include` and `LoadModule` can change one of the other settings without changing its line.
restart-if-changed: |
  files: !*passw*, !*group*, !*digest*, !*.html, !*.js, !*.css, !*.txt, !*.map
  settings: Listen, ListenBacklog, ListenCoresBucketsRatio, ListenTCPDeferAccept, AcceptFilter
  settings: SendBufferSize, ReceiveBufferSize, ServerLimit, ThreadLimit, ScoreBoardFile, ChrootDir
  settings: SSLFIPS, SSLCryptoDevice, LoadModule, LoadFile, Define, UnDefine, Include, IncludeOptional
stop-signal: WINCH
example: {image: httpd, file: httpd.conf}
tested-version: "2.4"
reload-cost: No request fails.
notes: |
  On `SIGUSR1`, httpd replaces each worker after the worker has finished its requests. kubesup reads the confirmation
  from the error log, so keep `ErrorLog` on stderr, as the image's own file does, and do not set `ErrorLogFormat`.
