"""A Keycloak server with HTTPS. Requires Maven and JDK 17 or later."""

import contextlib
import os
import shutil
import ssl
import subprocess
import urllib.request

import java_programs
from deployment import Process
from harness import BUILD, SLOWNESS, free_port, wait_until

VERSION = "26.5.6"
FOLDER = BUILD / "keycloak"
HOME = FOLDER / f"keycloak-{VERSION}"
ADMIN_PASSWORD = "admin-secret"
INSTALL = f"""
    mvn -B -q -f "$1" dependency:copy -Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz -DoutputDirectory="$2"
    cd "$2"
    tar -xzf *.tar.gz
    rm *.tar.gz
    */bin/kc.sh build --db=dev-file
"""
# As in kc.sh, whose JVM would outlive the script if that is killed.
SERVER = [
    "java",
    *java_programs.QUICK_START,
    *(f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("util", "util.concurrent", "security")),
    "-Djava.util.concurrent.ForkJoinPool.common.threadFactory=io.quarkus.bootstrap.forkjoin.QuarkusForkJoinWorkerThreadFactory",
    "-Djava.util.logging.manager=org.jboss.logmanager.LogManager",
    f"-Dkc.home.dir={HOME}",
    f"-Djboss.server.config.dir={HOME}/conf",
    *("-cp", HOME / "lib/quarkus-run.jar", "io.quarkus.bootstrap.runner.QuarkusEntryPoint"),
]


def install():
    """Downloads and builds the server, unless FOLDER has it."""
    assert shutil.which("java") and shutil.which("mvn"), "no JDK or no Maven: run `tools/install-packages java`"
    command = ["sh", "-ec", INSTALL, "sh", java_programs.SOURCES / "pom.xml", FOLDER]
    java_programs.update(FOLDER, INSTALL.encode(), command)


class Keycloak(Process):
    """A server with only the realm master and its user admin. It keeps its data in `directory`.

    `environment` has the variables with which a shell finds kcadm.sh, which trusts `ca` and knows the password.
    """

    def __init__(self, directory, ca):
        install()
        port, (certificate, key) = free_port(), ca.issue("keycloak")
        self.url, self.tls = f"https://127.0.0.1:{port}", ssl.create_default_context(cafile=ca.certificate)
        store = directory / "truststore.p12"
        trust = ["-importcert", "-noprompt", "-file", ca.certificate, "-keystore", store, "-storepass", "public"]
        subprocess.run(["keytool", *trust], check=True, capture_output=True)
        java = " ".join(java_programs.QUICK_START)
        self.environment = {
            "PATH": f"{HOME}/bin{os.pathsep}{os.environ['PATH']}",
            "KC_CLI_PASSWORD": ADMIN_PASSWORD,
            "KC_OPTS": f"{java} -Duser.home={directory} -Djavax.net.ssl.trustStore={store}"
            " -Djavax.net.ssl.trustStorePassword=public",
        }
        options = {
            "cache": "local",
            "db-url": f"jdbc:h2:file:{directory}/keycloak;NON_KEYWORDS=VALUE",
            "hostname": self.url,
            "http-host": "127.0.0.1",
            "https-port": port,
            "https-certificate-file": certificate,
            "https-certificate-key-file": key,
            "bootstrap-admin-username": "admin",
            "bootstrap-admin-password": ADMIN_PASSWORD,
        }
        arguments = [f"--{name}={value}" for name, value in options.items()]
        super().__init__([*SERVER, "start", "--optimized", *arguments], directory / "keycloak.log")

    def wait_ready(self):
        def is_ready():
            self.check()
            with contextlib.suppress(OSError):
                return self.request("/realms/master")

        wait_until(is_ready, 120 * SLOWNESS, every=0.5, what="Keycloak")

    def request(self, path, form=None):
        """Returns the body of the response to a GET request, or to a POST request with the bytes `form`."""
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls)
        )
        with opener.open(self.url + path, form, timeout=30 * SLOWNESS) as response:
            return response.read()
