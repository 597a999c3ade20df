"""The DNS server of kubernetes_node.py: `cluster_dns.py ADDRESS`, in the node's home directory.

It has the A records (RFC 1035) of hosts.json, of Services, and of the pods of headless Services.
"""

import json
import pathlib
import socket
import ssl
import struct
import sys
import time
import urllib.request

ADDRESS = sys.argv[1]
HEADER_SIZE = 12
TYPE_A = b"\0\1"
FOUND, NO_SUCH_NAME = 0x8580, 0x8583  # the flags of an authoritative response
QUESTION_NAME = 0xC00C  # a pointer to the name in the question


def items(path):
    token = pathlib.Path("tokens.csv").read_text().split(",")[0]
    request = urllib.request.Request(f"https://{ADDRESS}:6443/{path}", headers={"Authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request, timeout=5, context=ssl.create_default_context(cafile="ca.pem")) as response:
        return json.load(response)["items"]


def read_names():
    names = json.loads(pathlib.Path("hosts.json").read_text())
    for service in items("api/v1/services"):
        if service["spec"]["clusterIP"] != "None":
            names["{name}.{namespace}.svc".format(**service["metadata"])] = service["spec"]["clusterIP"]
    for each in items("apis/discovery.k8s.io/v1/endpointslices"):
        service = f"{each['metadata']['labels']['kubernetes.io/service-name']}.{each['metadata']['namespace']}.svc"
        for endpoint in each.get("endpoints") or []:
            if endpoint.get("hostname") and endpoint["conditions"].get("ready"):
                names[f"{endpoint['hostname']}.{service}"] = endpoint["addresses"][0]
    return names


def respond(query, names):
    labels, end = [], HEADER_SIZE
    while query[end]:
        labels.append(query[end + 1 : end + 1 + query[end]].decode().lower())
        end += 1 + query[end]
    address, answer = names.get(".".join(labels).removesuffix(".cluster.local")), b""
    if address and query[end + 1 : end + 3] == TYPE_A:
        answer = struct.pack(">3HIH", QUESTION_NAME, 1, 1, 1, 4) + socket.inet_aton(address)
    header = query[:2] + struct.pack(">5H", FOUND if address else NO_SUCH_NAME, 1, bool(answer), 0, 0)
    return header + query[HEADER_SIZE : end + 5] + answer


def main():
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((ADDRESS, 53))
    names, expires_at = {}, 0
    while True:
        query, peer = server.recvfrom(512)
        if time.monotonic() > expires_at:
            try:
                names, expires_at = read_names(), time.monotonic() + 1
            except OSError as error:
                print(error, flush=True)
        server.sendto(respond(query, names), peer)


main()
