module fencedb

go 1.19
