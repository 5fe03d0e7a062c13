program: redis
configPath: /etc/redis
container:
  args: [/etc/redis/redis.conf]
  readinessProbe: {tcpSocket: {port: main}, periodSeconds: 2, timeoutSeconds: 5}
  lifecycle:
    # The clients log in as this user, which exists only in memory.
    postStart:
      exec:
        command: [sh, -c, 'until [ "$(redis-cli -p 8080 ACL SETUSER app on ">secret" +@all)" = OK ]; do sleep 0.2; done']
files:
  redis.conf: |
    port 8080
    protected-mode no
    save ""
    dbfilename edit-{{ .Values.edit }}
    {{ .Values.config }}
