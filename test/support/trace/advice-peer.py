# The programs of advice-cases.ts.
#   serve ADDRESS PORT [hung]        HTTP, and a response to each datagram; `hung` accepts nothing, with a full backlog
#   ask SOURCE ADDRESS PORT          sends a DNS query up to three times, and exits with code 1 without a response
import contextlib, http.server, os, socket, sys, threading

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get('content-length', 0)))
        self.send_response(200)
        self.send_header('content-length', '0')
        self.end_headers()
    do_POST = do_GET
    def log_message(self, *_): pass

def serve(address, port, hung=None):
    end = (address, int(port))
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind(end)
    if hung:
        listener = socket.create_server(end, backlog=0)
        waiting = socket.create_connection(end)
    else:
        socket.getfqdn = str
        threading.Thread(target=http.server.ThreadingHTTPServer(end, Handler).serve_forever).start()
    print('ready', flush=True)
    while True:
        query, client = datagrams.recvfrom(2000)
        with contextlib.suppress(OSError):
            header, record = bytes.fromhex('81000001000100000000'), bytes.fromhex('c00c00010001000000000004c0000207')
            datagrams.sendto(query[:2] + header + query[12:] + record, client)

def ask(source, address, port):
    client = socket.socket(type=socket.SOCK_DGRAM)
    client.bind((source, 0))
    client.connect((address, int(port)))
    client.settimeout(1.2)
    query = os.urandom(2) + bytes.fromhex('0100000100000000000004746573740000010001')
    for _ in range(3):
        try:
            client.send(query)
            return client.recv(2000)
        except OSError:
            pass
    sys.exit(1)

{'serve': serve, 'ask': ask}[sys.argv[1]](*sys.argv[2:])
