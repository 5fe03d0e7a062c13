apiVersion: v2
name: haproxy
description: A test chart that mounts a TLS Secret inside the ConfigMap's directory
version: 1.0.0
