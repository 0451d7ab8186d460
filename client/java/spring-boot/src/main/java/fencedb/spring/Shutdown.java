package fencedb.spring;

import fencedb.Fence;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;

/**
 * Closes Fence, which waits for running work, before the beans that this work needs are destroyed.
 * Spring itself does not wait for a scheduled method on a virtual thread.
 */
final class Shutdown implements SmartLifecycle {
  private final ConfigurableApplicationContext context;
  private final Fence fence;

  Shutdown(ConfigurableApplicationContext context, Fence fence) {
    this.context = context;
    this.fence = fence;
  }

  @Override
  public void start() {}

  @Override
  public boolean isRunning() {
    return true;
  }

  @Override
  public void stop() {
    // A context that is only stopped or paused, as between tests, may start again.
    if (context.isClosed()) {
      fence.close();
    }
  }

  /** After the web server, listeners and executors, and before the clients of other services. */
  @Override
  public int getPhase() {
    return 1;
  }
}
