/**
 * Fence for Java. Start at {@link fencedb.Fence}, which names keys and wraps a data source.
 *
 * <p>One package hides the internals. Its classes form these layers, from the lowest. A class
 * refers only to its own layer and to lower ones, and to the functional interfaces in Fence.
 *
 * <ol>
 *   <li>Basics: Clock, Timing, Threads, Text, Name, Secret, Log, FenceException, Errors, SqlErrors,
 *       PgjdbcAdapter.
 *   <li>Fence's own connections: Dialer, Outage, Channel, Pool, Calls.
 *   <li>Leases: Session, Request, Waiters, Campaign, Lease, Renewal, Release, FailoverClaim.
 *   <li>Jobs: OpenPart, Job.
 *   <li>Blocks: Hold, CurrentBlock, Owner, Work.
 *   <li>The hook on the application's connections: JdbcProxy, HookedConnection, OpenTransaction,
 *       HookedTransaction, AssertedStatement, AssertedCommit, AssertingRole, Control, WriteLocks,
 *       RoundTrip.
 *   <li>Entry points: Fence, Key, Leader, Leaders, Installer.
 * </ol>
 */
@NullMarked
package fencedb;

import org.jspecify.annotations.NullMarked;
