import java.util.ArrayList;
import java.util.List;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;

/**
 * Creates a SCRAM user through the Admin API, and allows it all operations on the resources of the
 * given types whose names start with the user's name.
 *
 * <p>Arguments: ADDRESS ADMINISTRATOR USER [RESOURCE_TYPE...]
 */
public final class CreateUser {
  public static void main(String[] arguments) throws Exception {
    String user = arguments[2];
    var credential = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096);
    var entry = new AccessControlEntry("User:" + user, "*", AclOperation.ALL, AclPermissionType.ALLOW);
    List<AclBinding> bindings = new ArrayList<>();
    for (int i = 3; i < arguments.length; i++) {
      var type = ResourceType.valueOf(arguments[i]);
      bindings.add(new AclBinding(new ResourcePattern(type, user, PatternType.PREFIXED), entry));
    }
    try (Admin admin = Admin.create(Login.of(arguments[0], arguments[1]))) {
      var upsertion = new UserScramCredentialUpsertion(user, credential, user);
      admin.alterUserScramCredentials(List.of(upsertion)).all().get();
      if (!bindings.isEmpty()) admin.createAcls(bindings).all().get();
    }
  }
}
