-- The pointers are fenced values, so there is no table.
CREATE ROLE editor LOGIN;
SELECT fence.fence_grant_writer('editor', 'documents');

CREATE ROLE viewer LOGIN;
SELECT fence.fence_grant_reader('viewer');
