# The S3 bucket of the payload store, which holds large events and spilled events.

resource "aws_s3_bucket" "this" {
  #checkov:skip=CKV2_AWS_62:No event notifications are needed, because the queue message that refers to an object is the notification
  #checkov:skip=CKV_AWS_18:CloudTrail data events can record access if needed, and a log bucket would need the same exemption
  #checkov:skip=CKV_AWS_144:An object stays in its tenant's home region, like its message and its claim

  bucket        = var.name
  force_destroy = var.force_destroy
  tags          = var.tags
}

resource "aws_s3_bucket_public_access_block" "this" {
  bucket                  = aws_s3_bucket.this.id
  block_public_acls       = true
  block_public_policy     = true
  ignore_public_acls      = true
  restrict_public_buckets = true
}

resource "aws_s3_bucket_ownership_controls" "this" {
  bucket = aws_s3_bucket.this.id

  rule {
    object_ownership = "BucketOwnerEnforced"
  }
}

resource "aws_s3_bucket_server_side_encryption_configuration" "this" {
  bucket = aws_s3_bucket.this.id

  rule {
    bucket_key_enabled = true

    apply_server_side_encryption_by_default {
      sse_algorithm     = "aws:kms"
      kms_master_key_id = var.kms_key_arn
    }
  }
}

resource "aws_s3_bucket_versioning" "this" {
  bucket = aws_s3_bucket.this.id

  versioning_configuration {
    status = "Enabled"
  }
}

# An object under `large/` is removed only by age, and must live as long as any message or claim that refers to it.
# Objects under `kept/` and `spill/` must never expire, because they may be the only copies of undelivered events.
resource "aws_s3_bucket_lifecycle_configuration" "this" {
  bucket = aws_s3_bucket.this.id

  rule {
    id     = "expire"
    status = "Enabled"

    filter {
      prefix = var.is_payload_store ? "large/" : null
    }

    expiration {
      days = var.expire_days
    }

    noncurrent_version_expiration {
      noncurrent_days = 1
    }

    abort_incomplete_multipart_upload {
      days_after_initiation = 1
    }
  }

  # Deleting an object leaves its last version and a delete marker. Accumulated markers would slow down listing `spill/`.
  dynamic "rule" {
    for_each = var.is_payload_store ? ["remove-deleted"] : []

    content {
      id     = rule.value
      status = "Enabled"

      filter {}

      expiration {
        expired_object_delete_marker = true
      }

      noncurrent_version_expiration {
        noncurrent_days = 1
      }

      abort_incomplete_multipart_upload {
        days_after_initiation = 1
      }
    }
  }

  lifecycle {
    precondition {
      condition     = var.expire_days * 86400 >= var.claim_ttl_seconds
      error_message = "Objects would expire after ${var.expire_days} days (${var.expire_days * 86400} s), which is shorter than the claim TTL of ${var.claim_ttl_seconds} s.\nhint: use at least ${ceil(var.claim_ttl_seconds / 86400)} days, or omit expire_days in the root module."
    }
  }

  depends_on = [aws_s3_bucket_versioning.this]
}

resource "aws_s3_bucket_policy" "this" {
  bucket = aws_s3_bucket.this.id

  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Sid       = "OnlyTls"
      Effect    = "Deny"
      Principal = "*"
      Action    = "s3:*"
      Resource  = [aws_s3_bucket.this.arn, "${aws_s3_bucket.this.arn}/*"]
      Condition = { Bool = { "aws:SecureTransport" = "false" } }
    }]
  })

  depends_on = [aws_s3_bucket_public_access_block.this]
}
