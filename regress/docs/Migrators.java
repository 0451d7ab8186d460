// Runs commands of Flyway and Liquibase in one JVM, because starting one takes seconds.
// Each line of input is: TOOL COMMAND URL FOLDER [SETTING=VALUE]..., separated by tabs.
// After the tool's own output follows a line "=> ok", or "=> failed".
import java.io.*;
import java.nio.file.*;
import java.util.*;
import liquibase.Scope;
import liquibase.command.CommandScope;
import liquibase.resource.DirectoryResourceAccessor;
import org.flywaydb.core.Flyway;

class Migrators {
  static void flyway(String command, String url, Path folder, Map<String, String> settings) {
    Flyway flyway =
        Flyway.configure()
            .dataSource(url, null, null)
            .locations("filesystem:" + folder.resolve("db/migration"))
            .configuration(settings)
            .load();
    switch (command) {
      case "migrate" -> flyway.migrate();
      case "clean" -> flyway.clean();
      default -> throw new IllegalArgumentException("unknown command " + command);
    }
  }

  static void liquibase(String command, String url, Path folder, Map<String, String> settings)
      throws Exception {
    CommandScope scope = new CommandScope(command).addArgumentValue("url", url);
    settings.forEach(scope::addArgumentValue);
    // Otherwise Liquibase remembers, as long as the JVM runs, that a database was up to date.
    Scope.getCurrentScope().getSingleton(liquibase.changelog.FastCheckService.class).clearCache();
    Scope.child(
        Scope.Attr.resourceAccessor,
        new DirectoryResourceAccessor(folder),
        () -> {
          scope.execute();
        });
  }

  public static void main(String[] arguments) throws IOException {
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split("\t");
      Map<String, String> settings = new HashMap<>();
      for (String setting : Arrays.copyOfRange(words, 4, words.length)) {
        String[] parts = setting.split("=", 2);
        settings.put(parts[0], parts[1]);
      }
      try {
        if (words[0].equals("flyway")) {
          flyway(words[1], words[2], Path.of(words[3]), settings);
        } else {
          liquibase(words[1], words[2], Path.of(words[3]), settings);
        }
        System.out.println("\n=> ok");
      } catch (Exception error) {
        System.out.println(error + "\n=> failed");
      }
    }
  }
}
