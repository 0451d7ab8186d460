package fencedb.spring;

import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.core.env.Environment;

/** The properties that spring-configuration-metadata.json describes. */
record FenceProperties(
    @DefaultValue("30s") String lease,
    @Nullable String label,
    @Nullable Integer maxConnections,
    @DefaultValue("app") String namespace,
    @DefaultValue("") String dataSource) {

  /** Post-processors need the properties before Boot can bind a bean. */
  static FenceProperties of(Environment environment) {
    return Binder.get(environment).bindOrCreate("fence", FenceProperties.class);
  }

  /** Only a warning, because the application may use the prefix for placeholders of its own. */
  static void warnOfUnknown(Environment environment) {
    // The filter exempts environment variables, such as the command's FENCE_URL.
    var strict =
        new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
    try {
      Binder.get(environment).bindOrCreate("fence", Bindable.of(FenceProperties.class), strict);
    } catch (BindException e) {
      if (!(e.getCause() instanceof UnboundConfigurationPropertiesException unknown)) {
        throw e;
      }
      Log.warn(
          "ignoring the unknown properties {0}; check their spelling",
          unknown.getUnboundProperties().stream().map(ConfigurationProperty::getName).toList());
    }
  }
}
