"""For each pair of a port and a CA file, prints whether the server's certificate verifies."""
import socket
import ssl
import sys

for port, file in zip(sys.argv[1::2], sys.argv[2::2]):
    context = ssl.create_default_context(cafile=file)
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    try:
        context.wrap_socket(socket.create_connection(("127.0.0.1", int(port))), server_hostname="127.0.0.1").close()
        print("ok")
    except ssl.SSLError as error:
        print(error)
