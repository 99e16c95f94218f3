from django.contrib import admin
from django.urls import path

from polls import views

urlpatterns = [
    path("", views.Index.as_view()),
    path("<int:pk>/", views.Detail.as_view(), name="detail"),
    path("<int:pk>/results/", views.Results.as_view(), name="results"),
    path("<int:pk>/vote/", views.vote, name="vote"),
    path("admin/", admin.site.urls),
]
