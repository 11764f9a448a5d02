# A fleet on PostgreSQL. The Secret `hookgate` has the key DATABASE_URL.
image:
  repository: registry.example/hookgate
  tag: dev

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
