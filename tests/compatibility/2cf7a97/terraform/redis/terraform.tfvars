vpc_id             = "vpc-00000001"
public_subnet_ids  = ["subnet-b99db555c860e0ca1", "subnet-c01d85aead9300b91"]
private_subnet_ids = ["subnet-7ce9e0f6a2b717ee6", "subnet-bc90dbfa935d63366"]
image              = "registry.example/hookgate:1.0.0"
