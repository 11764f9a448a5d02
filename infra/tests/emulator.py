"""Runs the AWS emulator so that it sends the headers and the body of a response in one write.

If the headers arrive immediately after the request, the AWS SDK for Go in Terraform's provider can close its own
connection ("use of closed network connection"). It then retries a request that has already succeeded, and CreateTable
fails with "Table already exists". The SDK reads up to 4 KiB at once, so it does not lose a response of that size that
arrives in one piece. See https://github.com/aws/aws-sdk-go-v2/issues/2737.
"""

import h11
from ministack.app import main


class SingleWriteConnection(h11.Connection):
    """Returns the headers of a response together with the event that follows them."""

    pending_headers = b""

    def send(self, event):
        data = super().send(event)
        if isinstance(event, h11.Response):
            self.pending_headers = data
            return b""
        headers, self.pending_headers = self.pending_headers, b""
        return headers + data if headers else data


h11.Connection = SingleWriteConnection
main()
