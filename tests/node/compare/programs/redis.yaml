program: redis
container:
  args: ["{{ .Values.paths.config }}/redis.conf"]
  readinessProbe: {tcpSocket: {port: main}, periodSeconds: 2, timeoutSeconds: 5}
files:
  redis.conf: |
    port 8080
    protected-mode no
    save ""
    dbfilename edit-{{ .Values.edit }}
    {{ .Values.config }}
