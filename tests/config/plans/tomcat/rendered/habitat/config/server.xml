<?xml version="1.0" encoding="UTF-8"?>
<Server port="-1" shutdown="SHUTDOWN">
  <Service name="Catalina">
    <Connector port="8080" protocol="HTTP/1.1" maxThreads="200"
               relaxedQueryChars='[]|{}^`"<>' />
    <Engine name="Catalina" defaultHost="localhost" jvmRoute="tomcat-1">
      <Host name="localhost" appBase="/hab/svc/tomcat/var/webapps" unpackWARs="true" autoDeploy="false" />
    </Engine>
  </Service>
</Server>
