vpc_id             = "vpc-00000001"
public_subnet_ids  = ["subnet-2c2f1b31435f87b57", "subnet-c3f8ed352087602b0"]
private_subnet_ids = ["subnet-aaef9978914cd77dc", "subnet-bc53a422cbc636f7c"]
image              = "registry.example/hookgate:1.0.0"
