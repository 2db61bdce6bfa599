"""The ASGI part of the example: long-lived connections, and the request handlers that the tests need."""

import asyncio
import os
import time
from urllib.parse import parse_qs

HEADERS = [
    (b"x-release", os.environ["RELEASE_ID"].encode()),
    (b"x-served-by", os.environ["NODE_NAME"].encode()),
    (b"x-process", str(os.getpid()).encode()),
]


async def application(scope, receive, send):
    if scope["type"] == "lifespan":
        await lifespan(receive, send)
    elif scope["type"] == "websocket":
        await chat(receive, send)
    else:
        await PATHS.get(scope["path"].removeprefix("/live"), hello)(scope, receive, send)


async def lifespan(receive, send):
    await receive()
    await send({"type": "lifespan.startup.complete"})
    await receive()
    print("the application has shut down", flush=True)
    await send({"type": "lifespan.shutdown.complete"})


async def chat(receive, send):
    """Echoes each message, prefixed with the name of the release."""
    await receive()
    await send({"type": "websocket.accept"})
    while (message := await receive())["type"] == "websocket.receive":
        await send({"type": "websocket.send", "text": f"{os.environ['RELEASE_ID']} {message['text']}"})
    print(f"a websocket ended with {message['code']}", flush=True)


async def answer(send, text, status=200):
    body = text.encode()
    headers = [*HEADERS, (b"content-length", str(len(body)).encode())]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": body})


async def hello(_scope, _receive, send):
    await answer(send, "hello\n")


async def readyz(_scope, _receive, send):
    ready = os.environ.get("EXAMPLE_READY") == "yes"
    await answer(send, "ready\n" if ready else "the release says no\n", 200 if ready else 503)


async def who(scope, _receive, send):
    forwarded = dict(scope["headers"]).get(b"x-forwarded-for", b"-").decode()
    await answer(send, f"{scope['client'][0]} {scope['server'][1]} {scope['scheme']} {forwarded}")


async def slow(scope, _receive, send):
    await asyncio.sleep(float(parse_qs(scope["query_string"].decode())["seconds"][0]))
    await answer(send, "done\n")


async def hold(_scope, _receive, send):
    print("holding", flush=True)
    while os.path.exists(os.environ.get("EXAMPLE_HOLD", "/run/hold")):
        await asyncio.sleep(0.05)  # poll interval
    await answer(send, "done\n")


async def hang(_scope, _receive, send):
    """Blocks a thread forever: cancelling its request has no effect."""
    thread = asyncio.get_running_loop().run_in_executor(None, time.sleep, 3600)
    while not thread.done():
        try:
            await asyncio.shield(thread)
        except asyncio.CancelledError:
            print("cancelled", flush=True)
    await answer(send, "done\n")


async def events(scope, _receive, send):
    """Server-sent events, ten a second."""
    headers = [*HEADERS, (b"content-type", b"text/event-stream")]
    await send({"type": "http.response.start", "status": 200, "headers": headers})
    for number in range(10 * int(parse_qs(scope["query_string"].decode())["seconds"][0])):
        await send({"type": "http.response.body", "body": f"data: {number}\n\n".encode(), "more_body": True})
        await asyncio.sleep(0.1)  # a stream has pauses
    await send({"type": "http.response.body", "body": b"data: whole\n\n"})


async def upload(_scope, receive, send):
    size = 0
    while True:
        message = await receive()
        size += len(message.get("body", b""))
        if not message.get("more_body"):
            return await answer(send, str(size))


async def session(scope, _receive, send):
    cookies = [(b"set-cookie", b"csrf=1; Secure"), (b"set-cookie", b"session=2; Path=/")]
    sent = dict(scope["headers"]).get(b"cookie", b"")
    await send({"type": "http.response.start", "status": 200, "headers": cookies[: 1 if sent else 2]})
    await send({"type": "http.response.body", "body": sent})


PATHS = {
    "/session": session,
    "/readyz": readyz,
    "/who": who,
    "/slow": slow,
    "/hold": hold,
    "/hang": hang,
    "/events": events,
    "/upload": upload,
}
