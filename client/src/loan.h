// One of a pool's connections, while a call or a transaction uses it.
#ifndef FENCE_CLIENT_LOAN_H
#define FENCE_CLIENT_LOAN_H

#include "client/src/pool.h"

namespace fence {
inline namespace client {

// It goes back with no transaction open, or not at all.
class Pool::Loan {
 public:
  Loan(Pool* pool, const Terms& terms);
  ~Loan();
  Connection* operator->() const noexcept { return connection_.get(); }
  std::vector<Result> run(const std::vector<Statement>& statements, Effect effect,
                          std::optional<Duration> timeout = {});
  // Closes the connection, which rolls its transaction back.
  void discard();

  // The transaction to end by another connection if this one fails.
  std::optional<ServerTransaction> watched;

 private:
  std::vector<Result> send(const std::vector<Statement>& statements, Effect effect,
                           std::optional<Duration> timeout = {});
  std::vector<Result> run_renewals_first(const std::vector<Statement>& statements, Effect effect,
                                         Instant deadline);
  void end_stranded();
  bool terminate(const ServerTransaction& transaction);
  void give_back();
  void trace(Trace when, const std::vector<Statement>& statements) const;

  Pool* pool_;
  Duration timeout_;
  std::unique_ptr<Connection>* reserved_;
  bool renews_;
  std::unique_ptr<Connection> connection_;
};

}  // namespace client
}  // namespace fence

#endif
