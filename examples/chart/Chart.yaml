apiVersion: v2
name: nginx
description: An nginx server that returns a greeting
version: 1.0.0
