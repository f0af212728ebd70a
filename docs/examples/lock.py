"""Holds the lock `report` while it works. Run it with: python3 lock.py http://localhost:8001"""
import json, os, sys, threading, time, urllib.request

URL, TTL = sys.argv[1], 5
HEADERS = {"Authorization": f"Bearer {os.environ['MUFAKAT_TOKEN']}"} if "MUFAKAT_TOKEN" in os.environ else {}

def call(method, path, timeout=TTL / 4):
    with urllib.request.urlopen(urllib.request.Request(URL + path, None, HEADERS, method=method), timeout=timeout) as reply:
        return json.load(reply)

def renew():
    global held_until
    while True:
        sent = time.monotonic()  # the lease counts from before the request
        try:
            call("PUT", f"/session/{session}")
            if token is not None:  # an operator may have released the lock
                is_ours = call("GET", "/lock/report")["fencing_token"] == token
                held_until = sent + TTL * 0.98 - 0.2 if is_ours else 0
        except OSError:
            pass  # unless a later renewal succeeds, the lease runs out
        time.sleep(TTL / 5)

session, token = call("POST", f"/session?ttl={TTL}")["session"], None
threading.Thread(target=renew, daemon=True).start()
granted = call("POST", f"/lock/report?session={session}&timeout=60", timeout=70)
held_until = time.monotonic() + TTL * 0.98 - 0.2
call("PUT", f"/session/{session}")  # the wait may have been long
token = granted["fencing_token"]

for step in range(int(os.environ.get("STEPS", 3))):
    if time.monotonic() >= held_until:
        sys.exit("lost the lock")
    print(f"step {step} with fencing token {token}", flush=True)  # pass the token to the resource that you change
    time.sleep(0.1)
call("DELETE", f"/session/{session}")  # releases the lock
