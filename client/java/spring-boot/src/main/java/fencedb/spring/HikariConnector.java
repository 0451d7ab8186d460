package fencedb.spring;

import com.zaxxer.hikari.HikariConfigMXBean;
import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.util.Credentials;
import fencedb.Fence;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Optional;
import java.util.Properties;
import javax.sql.DataSource;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.BeanWrapper;
import org.springframework.beans.PropertyAccessorFactory;
import org.springframework.boot.jdbc.DataSourceUnwrapper;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcUtils;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.StringUtils;

/**
 * Connects as a Hikari pool does, but outside it, because an empty pool must not cost a lease. It
 * reads the pool's settings each time, because passwords rotate.
 */
record HikariConnector(HikariDataSource pool) implements Fence.Connector {

  /** Finds the pool beneath all wrappers and proxies. */
  static Optional<HikariConnector> of(DataSource source) {
    HikariDataSource pool =
        DataSourceUnwrapper.unwrap(source, HikariConfigMXBean.class, HikariDataSource.class);
    if (pool != null && AopProxyUtils.getSingletonTarget(pool) instanceof DataSource target) {
      return of(target);
    }
    return Optional.ofNullable(pool).map(HikariConnector::new);
  }

  @Override
  public Connection connect() throws SQLException {
    Credentials login = credentials();
    DataSource driver = driver();
    Connection connection =
        login.getUsername() == null
            ? driver.getConnection()
            : driver.getConnection(login.getUsername(), login.getPassword());
    try (Statement statement = connection.createStatement()) {
      if (StringUtils.hasText(pool.getSchema())) {
        connection.setSchema(pool.getSchema());
      }
      if (StringUtils.hasText(pool.getConnectionInitSql())) {
        statement.execute(pool.getConnectionInitSql());
      }
      return connection;
    } catch (SQLException | RuntimeException e) {
      JdbcUtils.closeConnection(connection);
      throw e;
    }
  }

  private DataSource driver() {
    if (pool.getDataSource() != null) {
      return pool.getDataSource();
    }
    Properties properties = pool.getDataSourceProperties();
    if (StringUtils.hasText(pool.getDataSourceClassName())) {
      Class<?> type =
          ClassUtils.resolveClassName(
              pool.getDataSourceClassName(), pool.getClass().getClassLoader());
      DataSource driver = BeanUtils.instantiateClass(type, DataSource.class);
      PropertyAccessorFactory.forBeanPropertyAccess(driver).setPropertyValues(properties);
      return driver;
    }
    Assert.state(pool.getJdbcUrl() != null, "the pool has no JDBC URL; define a Fence bean");
    return new DriverManagerDataSource(pool.getJdbcUrl(), properties);
  }

  private Credentials credentials() {
    // Only HikariCP 7 has a provider of credentials, so it is read as a bean property.
    BeanWrapper settings = PropertyAccessorFactory.forBeanPropertyAccess(pool);
    String provided = "credentialsProvider.credentials";
    if (settings.isReadableProperty(provided)
        && settings.getPropertyValue(provided) instanceof Credentials login) {
      return login;
    }
    return Boolean.getBoolean("com.zaxxer.hikari.legacy.supportUserPassDataSourceOverride")
        ? Credentials.of(pool.getUsername(), pool.getPassword())
        : pool.getCredentials();
  }
}
