/** Runs the main classes that its arguments name, so that they share the cost of one JVM. */
final class InTurn {
  private InTurn() {}

  public static void main(String[] classes) throws ReflectiveOperationException {
    for (String name : classes) {
      var main = Class.forName(name).getMethod("main", String[].class);
      main.setAccessible(true);
      main.invoke(null, (Object) new String[0]);
    }
  }
}
