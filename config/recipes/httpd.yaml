title: Apache httpd
summary: It reloads, and finishes the requests in progress.
images: [httpd]
files:
  httpd.conf: /usr/local/apache2/conf/httpd.conf
  "httpd-*.conf": /usr/local/apache2/conf/extra/
  "*": /usr/local/apache2/conf/
ports: [80]
chart-command: [httpd-foreground, -f, "{{file}}"]
health-check: http://pod-ip:{{port}}/
check: httpd -t -f {{file}}
reconfigure: signal:USR1
# A line of the access log has a bracketed time or a quoted request, so it matches neither pattern even if it starts
# with a header.
reconfigure-confirm: 'line:^\[[\w :.]+\] \[mpm_\w+:notice\] \[pid [\d:tid ]+\] AH00(163|292|489): [^"\[]* resuming normal operations$'
reconfigure-error: '^\[[\w :.]+\] \[(ssl)?:emerg\] \[pid [\d:tid ]+\] [^"\[]*$'
# `Define`, `Include` and `LoadModule` can change one of the other settings without changing its line.
restart-if-changed: |
  files: !*passwd, !*htgroup*, !*htdigest, !*.html, !*.js, !*.css, !*.txt, !*.map
  settings: Listen, ListenBacklog, ListenCoresBucketsRatio, ListenTCPDeferAccept, AcceptFilter
  settings: SendBufferSize, ReceiveBufferSize, ServerLimit, ThreadLimit, ScoreBoardFile, ChrootDir
  settings: SSLFIPS, SSLCryptoDevice, LoadModule, LoadFile, Define, UnDefine, Include, IncludeOptional
stop-signal: WINCH
adoption:
  requirements:
    # Only the main file loads an MPM. The ErrorLog of a virtual host does not matter.
    - for: reconfigure-confirm
      if: {file: '(?i)^LoadModule\s+mpm_'}
      unless: {file: '(?i)^ErrorLog\s+"?(/proc/(self|1)/fd/[12]\b|/dev/std(err|out)\b|\|.*\b(cat|tee)\b)'}
      message: httpd confirms a reload in its error log, which is not on stderr; set ErrorLog /proc/self/fd/2
    - for: reconfigure-confirm
      if: {file: '(?i)^ErrorLogFormat\s'}
      message: ErrorLogFormat changes the line that confirms a reload; remove it, or pass --reconfigure-confirm
example: {image: httpd, file: httpd.conf}
tested-version: 2.4.72
reload-cost: No request fails, but the event MPM closes its idle keep-alive connections.
notes: |
  On `SIGUSR1`, httpd replaces each worker after the worker has finished its requests. kubesup reads the confirmation
  from the error log, so keep `ErrorLog` on stderr, as the image's own file does, and do not set `ErrorLogFormat`.

  The check does not open the access log or load the certificates. If that fails during the reload, for example because
  a key does not match its certificate, httpd exits, and kubesup starts it again with the previous files.
