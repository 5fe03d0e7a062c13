<?xml version="1.0" encoding="UTF-8"?>
<Server port="-1" shutdown="SHUTDOWN">
  <Service name="Catalina">
    <Connector port="8080" protocol="HTTP/1.1" maxThreads="400"
               relaxedQueryChars='[]|{}^`"<>' />
    <Engine name="Catalina" defaultHost="localhost" jvmRoute="tomcat">
      <Host name="localhost" appBase="/kubesup/svc/tomcat/var/webapps" unpackWARs="true" autoDeploy="false" />
    </Engine>
  </Service>
</Server>
