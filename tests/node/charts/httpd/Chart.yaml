apiVersion: v2
name: httpd
description: A test chart with two ConfigMaps, one of which is mounted inside the other, and a TLS Secret
version: 1.0.0
