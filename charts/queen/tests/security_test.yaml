suite: security context
templates: [broker/workload.yaml, maintainer/deployment.yaml, sweeper/deployment.yaml]
set:
  database.existingSecret: queen-db-app
tests:
  - it: accepts ids for one service
    template: sweeper/deployment.yaml
    set:
      sweeper.podSecurityContext.runAsUser: 1000
    asserts:
      - equal: {path: spec.template.spec.securityContext.runAsUser, value: 1000}
      - equal: {path: spec.template.spec.securityContext.runAsGroup, value: 65532}
  - it: prefers a digest to any tag
    template: broker/workload.yaml
    set:
      image: {registry: images.example.com, tag: other}
      broker.image.digest: sha256:0000000000000000000000000000000000000000000000000000000000000001
    asserts:
      - equal:
          path: spec.template.spec.containers[0].image
          value: images.example.com/queenmq/queen-broker@sha256:0000000000000000000000000000000000000000000000000000000000000001
  - it: prefers a service's tag to the shared tag
    template: maintainer/deployment.yaml
    set:
      image.tag: all
      maintainer.image.tag: mine
    asserts:
      - equal: {path: "spec.template.spec.containers[0].image", value: "queenmq/queen-maintainer:mine"}
  - it: defaults the tag to the app version
    template: maintainer/deployment.yaml
    chart: {appVersion: 9.8.7}
    asserts:
      - equal: {path: "spec.template.spec.containers[0].image", value: "queenmq/queen-maintainer:9.8.7"}
