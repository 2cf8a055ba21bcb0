import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.*;

/** For each pair of a port and a CA file, prints whether the server's certificate verifies. */
class Client {
    public static void main(String[] args) throws Exception {
        for (int i = 0; i < args.length; i += 2) {
            var roots = KeyStore.getInstance(KeyStore.getDefaultType());
            roots.load(null, null);
            for (var root : CertificateFactory.getInstance("X.509").generateCertificates(new FileInputStream(args[i + 1]))) {
                roots.setCertificateEntry("root" + roots.size(), root);
            }
            var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
            trust.init(roots);
            var context = SSLContext.getInstance("TLS");
            context.init(null, trust.getTrustManagers(), null);
            try (var socket = (SSLSocket) context.getSocketFactory().createSocket("127.0.0.1", Integer.parseInt(args[i]))) {
                var parameters = socket.getSSLParameters();
                parameters.setEndpointIdentificationAlgorithm("HTTPS");
                socket.setSSLParameters(parameters);
                socket.startHandshake();
                System.out.println("ok");
            } catch (SSLException error) {
                System.out.println(error.getMessage());
            }
        }
    }
}
