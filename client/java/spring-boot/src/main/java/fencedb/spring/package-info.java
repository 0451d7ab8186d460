/**
 * Fence for Spring Boot. Annotate a method with {@link fencedb.spring.Fenced}, or give ShedLock a
 * {@link fencedb.spring.FenceLockProvider}.
 */
@NullMarked
package fencedb.spring;

import org.jspecify.annotations.NullMarked;
