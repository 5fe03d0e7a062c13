apiVersion: v2
name: pgbouncer
description: A test chart whose files only the Pod's group can read
version: 1.0.0
