"""Usage: serve.py BUCKET ACCESS_KEY SECRET_KEY

Serves one bucket from memory with moto, on loopback, and prints `LISTENING port`. Signatures are checked by botocore.
"""

# These packages are in the server's own environment, not in that of the lints.
# mypy: disable-error-code="import-not-found"

import json
import sys
import threading
from collections.abc import Iterable
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from moto import settings
from moto.core import DEFAULT_ACCOUNT_ID
from moto.iam.models import iam_backends
from moto.moto_server.werkzeug_app import create_backend_app
from moto.s3.models import s3_backends
from werkzeug.serving import make_server

REGION = "us-east-1"
POLICY = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}


def create_user(access_key: str, secret_key: str) -> None:
    iam = iam_backends[DEFAULT_ACCOUNT_ID]["aws"]
    iam.create_user(REGION, "broker")
    iam.put_user_policy("broker", "all", json.dumps(POLICY))
    key = iam.create_access_key("broker")
    key.access_key_id, key.secret_access_key = access_key, secret_key


def one_at_a_time(application: WSGIApplication) -> WSGIApplication:
    """moto's store is not thread-safe."""
    lock = threading.Lock()

    def answer(environment: WSGIEnvironment, start: StartResponse) -> Iterable[bytes]:
        with lock:
            return application(environment, start)

    return answer


def main() -> None:
    bucket, access_key, secret_key = sys.argv[1:]
    create_user(access_key, secret_key)
    s3_backends[DEFAULT_ACCOUNT_ID]["aws"].create_bucket(bucket, REGION)
    # By default moto checks no request.
    settings.INITIAL_NO_AUTH_ACTION_COUNT = 0
    server = make_server("127.0.0.1", 0, one_at_a_time(create_backend_app("s3")), threaded=True)
    print("LISTENING", server.port, flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
