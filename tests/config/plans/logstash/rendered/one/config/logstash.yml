xpack.monitoring.elasticsearch.hosts: ["http://es-0:9200", "http://es-1:9200"]
node.name: logstash-1
