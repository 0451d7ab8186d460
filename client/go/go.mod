module fencedb

go 1.27
