package shop;

import fencedb.Fence;
import java.sql.SQLException;
import java.sql.Statement;
import org.flywaydb.core.api.migration.BaseJavaMigration;
import org.flywaydb.core.api.migration.Context;

final class V1__Install extends BaseJavaMigration {
  @Override
  public void migrate(Context context) throws SQLException {
    try (Statement statement = context.getConnection().createStatement()) {
      if (System.getProperty("edition").equals("sql")) {
        Fence.install(context.getConnection());
        statement.execute("SELECT fence.fence_config('evict_after', 100)");
      }
      statement.execute("CREATE TABLE login (name text)");
      statement.execute(
          "CREATE TABLE charge (id bigserial PRIMARY KEY, customer int CHECK (customer >= 0))");
      statement.execute("CREATE TABLE invoice (name text PRIMARY KEY)");
      statement.execute(
          """
          CREATE TABLE cart (
            id int, total int, city text, best_id int, status text, scan oid, voucher_id int);
          CREATE TABLE cart_notes (cart_id int, notes_key text, notes text);
          CREATE TABLE cart_wishes (cart_id int, wishes_id int);
          CREATE TABLE item (id int, cart_id int, price int DEFAULT 1, city text DEFAULT 'Oslo');
          CREATE TABLE item_stops (item_id int, city text);
          CREATE TABLE part (id int, price int, whole_id int, spare_id int);
          CREATE TABLE shelf (id int, visits int);
          CREATE TABLE shelf_sizes (shelf_id int, sizes_order int, sizes int);
          CREATE TABLE shelf_labels (shelf_id int, labels_order int, labels text);
          CREATE TABLE shelf_stops (shelf_id int, stops_order int, city text);
          CREATE TABLE box (id int, shelf_id int, boxes_order int, weight int);
          CREATE TABLE wallet (
            id int PRIMARY KEY, balance int, holder text, rate numeric(5, 2), opened timestamptz(3),
            settings jsonb, parent_id int);
          CREATE TABLE payment (id serial PRIMARY KEY, wallet_id int, cents int);
          CREATE TABLE basket (id int, total int, note text, weight numeric, packed timestamptz);
          CREATE TABLE basket_tags (basket_id int, name text);
          CREATE TABLE fruit (id int, basket_id int, cents int);
          CREATE TABLE memo (id int, version int, deleted timestamptz, city text, fruit_id int);
          CREATE TABLE draft (id int, deleted boolean, purged boolean);
          CREATE TABLE coupon (id int, version int, uses int, cart_id int)
          """);
      statement.execute(
          "CREATE TABLE shedlock (name text PRIMARY KEY, lock_until timestamp, locked_at timestamp,"
              + " locked_by text)");
    }
  }
}
