# Turns on the management API. Name this component in ../kustomization.yaml. You provide a PostgreSQL database and the
# secrets `hookgate-api` and `hookgate-api-tls`. See ../README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  # Gateways cannot reach a worker's parking file, so the API needs the variant with a shared table.
  - ../worker-dynamodb
  - config.yaml
  - service.yaml
  - network.yaml
replacements:
  # Appends the sections in config.yaml to hookgate.toml. An index beyond the last line adds a line.
  - source: { kind: ConfigMap, name: hookgate-api, fieldPath: "data.[api.toml]" }
    targets:
      - select: { kind: ConfigMap, name: hookgate }
        fieldPaths: ["data.[hookgate.toml]"]
        options: { delimiter: "\n", index: 1000000 }
patches:
  - target: { kind: Deployment, name: hookgate|hookgate-worker }
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: api, mountPath: /api, readOnly: true }
      - op: add
        path: /spec/template/spec/volumes/-
        value: { name: api, secret: { secretName: hookgate-api, defaultMode: 0440 } }
      # The snapshot of the control store outlasts a restart of the container, but not the pod.
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: control, mountPath: /control }
      - op: add
        path: /spec/template/spec/volumes/-
        value: { name: control, emptyDir: {} }
  - target: { kind: Deployment, name: hookgate }
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/ports/-
        value: { name: api, containerPort: 8082 }
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: api-tls, mountPath: /api-tls, readOnly: true }
      - op: add
        path: /spec/template/spec/volumes/-
        value: { name: api-tls, secret: { secretName: hookgate-api-tls, defaultMode: 0440 } }
