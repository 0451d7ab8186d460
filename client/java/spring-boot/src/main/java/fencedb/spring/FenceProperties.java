package fencedb.spring;

import org.jspecify.annotations.Nullable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.core.env.Environment;

/** The properties that spring-configuration-metadata.json describes. */
record FenceProperties(
    @DefaultValue("30s") String lease,
    @Nullable String label,
    @DefaultValue("app") String namespace,
    @DefaultValue("") String dataSource) {

  /** Post-processors need the properties before Boot can bind a bean. */
  static FenceProperties of(Environment environment) {
    return Binder.get(environment).bindOrCreate("fence", FenceProperties.class);
  }
}
