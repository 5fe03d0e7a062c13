<?xml version="1.0" encoding="UTF-8"?>
<Server port="{{cfg.server.shutdown_port}}" shutdown="SHUTDOWN">
  <Service name="Catalina">
    <Connector port="{{cfg.server.http_port}}" protocol="HTTP/1.1" maxThreads="{{cfg.server.max_threads}}"
               relaxedQueryChars='{{{cfg.server.relaxed_query_chars}}}' />
    <Engine name="Catalina" defaultHost="localhost" jvmRoute="{{sys.hostname}}">
      <Host name="localhost" appBase="{{pkg.svc_var_path}}/webapps" unpackWARs="true" autoDeploy="false" />
    </Engine>
  </Service>
</Server>
