# A fleet on the database of cloudnativepg-cluster.yaml, whose operator creates the two Secrets in `secrets`.
image:
  repository: registry.example/hookgate
  tag: dev

secrets:
  - name: hookgate-db-app
    items: [{ key: uri, path: DATABASE_URL }]
  # Without `items`, the pods would also get the authority's private key.
  - name: hookgate-db-ca
    items: [{ key: ca.crt, path: database-ca.crt }]

# The operator's URL has no parameters.
env:
  - { name: PGSSLMODE, value: verify-full }
  - { name: PGSSLROOTCERT, value: /secrets/database-ca.crt }

config:
  tenants:
    acme:
      sources:
        github:
          plugin: github
          secrets:
            secret: [file:/secrets/GITHUB_WEBHOOK_SECRET]
      destinations:
        orders:
          url: http://orders.shop.svc:8000/events
          allow_private: true
      routes:
        - to: [orders]

gateway:
  secrets:
    - name: hookgate-sources
