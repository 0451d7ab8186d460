package fencedb.spring;

import org.hibernate.boot.Metadata;
import org.hibernate.boot.spi.BootstrapContext;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostLoadEventListener;
import org.hibernate.integrator.spi.Integrator;
import org.hibernate.service.spi.SessionFactoryServiceRegistry;

/**
 * Makes Hibernate note each entity's values after its {@code @PostLoad} callbacks. It is public
 * only so that Hibernate finds it, and applications need not use it.
 */
public final class HibernateIntegrator implements Integrator {
  /** Hibernate calls this. */
  public HibernateIntegrator() {}

  @Override
  public void integrate(
      Metadata metadata, BootstrapContext context, SessionFactoryImplementor factory) {
    PostLoadEventListener listener = event -> AsLoaded.note(event.getSession(), event.getEntity());
    factory.getEventEngine().getListenerRegistry().appendListeners(EventType.POST_LOAD, listener);
  }

  @Override
  public void disintegrate(
      SessionFactoryImplementor factory, SessionFactoryServiceRegistry services) {}
}
