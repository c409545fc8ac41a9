# An application's chart that depends on Queen. The test copies Queen's chart into charts/.
apiVersion: v2
name: shop
version: 1.0.0
dependencies:
  - name: queen
    version: ">=0.0.0-0"
    condition: queen.enabled
