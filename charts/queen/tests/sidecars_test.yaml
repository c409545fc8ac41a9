suite: sidecars and lifecycle hooks
templates: [broker/workload.yaml, schema/job.yaml, tests/check.yaml]
capabilities: {majorVersion: 1, minorVersion: 29}
set:
  database.existingSecret: queen-db-app
  schema.mode: job
  defaults:
    initContainers: [{name: prepare}]
    extraContainers: [{name: proxy}]
    extraVolumes: [{name: socket, emptyDir: {}}]
    extraVolumeMounts: [{name: socket, mountPath: /socket}]
    hostAliases: [{ip: 127.0.0.1, hostnames: [db]}]
tests:
  - it: gives the services and the job the proxy as a native sidecar
    templates: [broker/workload.yaml, schema/job.yaml]
    asserts:
      - equal: {path: spec.template.spec.initContainers, value: [{name: prepare}, {name: proxy, restartPolicy: Always}]}
      - lengthEqual: {path: spec.template.spec.containers, count: 1}
      - contains: {path: spec.template.spec.volumes, content: {name: socket, emptyDir: {}}}
      - contains: {path: "spec.template.spec.containers[0].volumeMounts", content: {name: socket, mountPath: /socket}}
      - equal: {path: spec.template.spec.hostAliases, value: [{ip: 127.0.0.1, hostnames: [db]}]}
  - it: gives the test pod no sidecar
    template: tests/check.yaml
    asserts:
      - notExists: {path: spec.initContainers}
      - lengthEqual: {path: spec.containers, count: 1}
  - it: lets the job override and remove the defaults
    template: schema/job.yaml
    set:
      schema.job: {extraContainers: [{name: own}], initContainers: [], hostAliases: []}
    asserts:
      - equal: {path: spec.template.spec.initContainers, value: [{name: own, restartPolicy: Always}]}
      - notExists: {path: spec.template.spec.hostAliases}
  - it: runs ordinary containers on request, except in the job
    set:
      defaults.nativeSidecars: false
    asserts:
      - {template: broker/workload.yaml, equal: {path: "spec.template.spec.containers[1]", value: {name: proxy}}}
      - {template: broker/workload.yaml, equal: {path: spec.template.spec.initContainers, value: [{name: prepare}]}}
      - {template: schema/job.yaml, contains: {path: spec.template.spec.initContainers, content: {name: proxy, restartPolicy: Always}}}
  - it: runs ordinary containers before Kubernetes 1.29, and none in the job
    capabilities: {majorVersion: 1, minorVersion: 28}
    asserts:
      - {template: broker/workload.yaml, equal: {path: "spec.template.spec.containers[1]", value: {name: proxy}}}
      - {template: schema/job.yaml, lengthEqual: {path: spec.template.spec.containers, count: 1}}
      - {template: schema/job.yaml, equal: {path: spec.template.spec.initContainers, value: [{name: prepare}]}}
  - it: rejects the job's own sidecars before Kubernetes 1.29
    template: broker/workload.yaml
    capabilities: {majorVersion: 1, minorVersion: 28}
    set:
      schema.job.extraContainers: [{name: own}]
    asserts:
      - failedTemplate: {errorPattern: "schema.job.extraContainers needs native sidecars"}
  - it: replaces a default hook as a whole, and adds its sleep to the grace period
    template: broker/workload.yaml
    set:
      defaults.lifecycle: {preStop: {httpGet: {port: ops}}}
      broker.lifecycle: {preStop: {sleep: {seconds: 7}}}
    asserts:
      - equal: {path: "spec.template.spec.containers[0].lifecycle", value: {preStop: {sleep: {seconds: 7}}}}
      - equal: {path: spec.template.spec.terminationGracePeriodSeconds, value: 47}
