"""Runs on the load balancer: clients that send or read a few bytes at a time, while FILE exists.

    slow_clients.py COUNT send|read FILE

At the end it prints the responses to the sending clients, as JSON.
"""

import json
import os
import socket
import sys
import threading
import time

ADDRESS = ("127.0.0.1", 8080)
BODY = 100_000  # more than a load balancer buffers
count, way, file = int(sys.argv[1]), sys.argv[2], sys.argv[3]
answers = []


def send(link):
    link.sendall(f"POST /upload HTTP/1.1\r\nHost: x\r\nContent-Length: {BODY}\r\n\r\n".encode())
    sent = 0
    while os.path.exists(file):
        link.sendall(b"x")
        sent += 1
        time.sleep(0.5)  # this is what makes the client slow
    link.sendall(b"x" * (BODY - sent))
    answers.append(int(link.recv(1000).split()[1]))


def read(link):
    link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    link.sendall(b"GET /page?bytes=8000000 HTTP/1.1\r\nHost: x\r\n\r\n")
    while os.path.exists(file):
        link.recv(100)
        time.sleep(0.5)  # as above


links = [socket.create_connection(ADDRESS) for _ in range(count)]
clients = [threading.Thread(target={"send": send, "read": read}[way], args=[link]) for link in links]
for each in clients:
    each.start()
for each in clients:
    each.join()
print(json.dumps(answers))
